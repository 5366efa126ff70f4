package where

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// parser reads the text form (W2, W4 to W7):
//
//	filter    = condition { "and" condition }
//	condition = field ( "exists" | "!exists" ) | field "in" list | field operator scalar
//	list      = "(" [ scalar { "," scalar } ] ")"    also with [ ]
//	scalar    = string | number | "true" | "false" | "null"
type parser struct {
	text   string
	limits Limits
	at     int // the next byte to read
	token  int // the first byte of what an error is about

	misread string // for the condition that is being read
}

func parseText(text string, limits Limits) ([]condition, error) {
	p := parser{text: text, limits: limits}
	conditions, err := p.filter()
	if err != nil {
		return nil, mistakeAt(text, p.token, err)
	}
	return conditions, nil
}

// mistakeAt adds the position of a byte to an error, in characters from 1.
func mistakeAt(text string, at int, err error) error {
	return fmt.Errorf("at position %d: %w", utf8.RuneCountInString(text[:at])+1, err)
}

func (p *parser) filter() (conditions []condition, err error) {
	for {
		if p.skipSpace(); len(conditions) == p.limits.Conditions {
			return nil, tooMany(p.limits)
		}
		c, err := p.condition()
		if err != nil {
			return nil, err
		}
		conditions = append(conditions, c)
		if p.skipSpace(); p.at == len(p.text) {
			return conditions, nil
		}
		if word := p.take(inWord); strings.EqualFold(word, "or") {
			return nil, errors.New(`there is no "or": use "in" for several values of one field`)
		} else if !strings.EqualFold(word, "and") {
			return nil, p.expected(`"and" or the end`)
		}
	}
}

func (p *parser) condition() (c condition, err error) {
	name := p.take(inWord)
	if name == "" {
		return c, p.expected("a field")
	}
	if c.field, err = parseField(name); err != nil {
		return c, err
	}
	if c.op, err = p.operator(); err != nil || !c.op.takesValue() {
		return c, err
	}
	p.skipSpace()
	start := p.at
	if c.op == opIn {
		c.value, err = p.list()
	} else {
		c.value, err = p.scalar()
	}
	if err != nil {
		return c, err
	}
	p.token = start
	c.misread, p.misread = p.misread, ""
	return c, c.checkValue(p.limits)
}

func (p *parser) operator() (operator, error) {
	p.skipSpace()
	word := p.take(func(r rune) bool { return strings.ContainsRune("=!<>", r) })
	if word == "" || word == "!" {
		word += p.take(inWord)
	}
	if word == "" {
		return "", p.expected("an operator")
	}
	return parseOperator(word)
}

func (p *parser) list() ([]any, error) {
	closing := ")"
	if p.accept("[") {
		closing = "]"
	} else if !p.accept("(") {
		return nil, p.expected("a list such as ('a', 'b')")
	}
	values := []any{}
	for !p.accept(closing) {
		if len(values) > 0 && !p.accept(",") {
			return nil, p.expected(`"," or "` + closing + `"`)
		}
		v, err := p.scalar()
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, nil
}

func (p *parser) scalar() (any, error) {
	for _, quote := range []string{`'`, `"`} {
		if p.accept(quote) {
			return p.quoted(quote[0])
		}
	}
	if p.accept("[") || p.accept("{") {
		return nil, errors.New(`an array or an object needs the list form, such as [["data.tags","=",["a"]]]`)
	}
	word := p.take(func(r rune) bool { return inWord(r) || r == '+' })
	switch lower := strings.ToLower(word); {
	case lower == "null":
		return nil, nil
	case lower == "true" || lower == "false":
		return lower == "true", nil
	case !json.Valid([]byte(word)):
		return nil, p.expected("a string in quotes, a number, true, false or null")
	}
	return parseNumber(word)
}

// quoted reads a string after its opening quote.
func (p *parser) quoted(quote byte) (string, error) {
	var s []byte
	for ; p.at < len(p.text); p.at++ {
		b, hasNext := p.text[p.at], p.at+1 < len(p.text)
		if hasNext && (b == '\\' || b == quote && p.text[p.at+1] == quote) {
			p.at++
		} else if b == quote {
			p.at++
			return string(s), nil
		}
		if b == '\\' && !strings.ContainsRune(`\'"`, rune(p.text[p.at])) {
			p.misread = "has lost a backslash, which only takes the next character literally"
		}
		s = append(s, p.text[p.at])
	}
	return "", errors.New("the string has no closing quote")
}

func inWord(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' || r == '.' || r == '-'
}

// skipSpace moves to the next token.
func (p *parser) skipSpace() {
	p.take(unicode.IsSpace)
	p.token = p.at
}

// take reads characters for as long as they belong.
func (p *parser) take(belongs func(rune) bool) string {
	start := p.at
	p.at = len(p.text) - len(strings.TrimLeftFunc(p.text[start:], belongs))
	return p.text[start:p.at]
}

// accept reads the next token if it is the given one.
func (p *parser) accept(token string) bool {
	if p.skipSpace(); !strings.HasPrefix(p.text[p.at:], token) {
		return false
	}
	p.at += len(token)
	return true
}

func (p *parser) expected(what string) error {
	if p.token == len(p.text) {
		return fmt.Errorf("expected %s, but the filter ends", what)
	}
	return fmt.Errorf("expected %s, but found %.20q", what, p.text[p.token:])
}
