package sqs

import (
	"bytes"
	"net/url"
	"strconv"
)

// readForm decodes the body or the query string of a request of the Query protocol (SQ6). It ignores unknown
// parameters. A number that a list skips leaves an empty element, which the action refuses.
func (in *input) readForm(form []byte) error {
	if len(form) > maxRequestBytes {
		return errRequestTooLarge
	}
	for parameter := range bytes.SplitSeq(form, []byte("&")) {
		rawName, rawValue, _ := bytes.Cut(parameter, []byte("="))
		name, err := unescape(rawName)
		if err != nil {
			return err
		}
		if len(rawValue) == 0 && !bytes.Contains(name, []byte(".")) && in.scalar(name) == nil {
			continue // botocore sends the bare name for an empty list
		}
		field, err := in.field(name)
		if err == nil && field != nil {
			*field, err = unescape(rawValue)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unescape never returns nil, which would mean that the parameter is absent.
func unescape(raw []byte) ([]byte, error) {
	if len(raw) == 0 {
		return []byte{}, nil
	}
	if !bytes.ContainsAny(raw, "%+") {
		return raw, nil
	}
	text, err := url.QueryUnescape(string(raw))
	if err != nil {
		return nil, malformedForm.with("The form has an %s.", err.Error())
	}
	return []byte(text), nil
}

// field returns where the value of a parameter goes, or nil.
func (in *input) field(name []byte) (*[]byte, error) {
	list, i, rest := splitName(name)
	switch string(list) {
	case "SendMessageBatchRequestEntry", "DeleteMessageBatchRequestEntry", "ChangeMessageVisibilityBatchRequestEntry":
		e, err := element(&in.entries, i)
		if err != nil {
			return nil, err
		}
		return e.field(rest)
	case "Attribute":
		return pairField(&in.attributes, i, rest)
	case "Tag":
		return pairField(&in.tags, i, rest)
	case "AttributeName":
		return element(&in.attributeNames, i)
	case "MessageSystemAttributeName":
		return element(&in.systemAttributeNames, i)
	case "MessageAttributeName":
		return element(&in.messageAttributeNames, i)
	case "AWSAccountId":
		return element(&in.accounts, i)
	case "ActionName":
		return element(&in.actionNames, i)
	case "TagKey":
		return element(&in.tagKeys, i)
	}
	if field := in.scalar(name); field != nil {
		return field, nil
	}
	return in.entry.field(name)
}

func (e *entry) field(name []byte) (*[]byte, error) {
	list, i, rest := splitName(name)
	switch string(list) {
	case "MessageAttribute":
		return attributeField(&e.messageAttributes, i, rest)
	case "MessageSystemAttribute":
		return attributeField(&e.system, i, rest)
	}
	return e.scalar(name), nil
}

// splitName splits a name such as Attribute.2.Value, and returns the index from 0. A name without a number means
// the first element.
func splitName(name []byte) (list []byte, i int, rest []byte) {
	list, rest, _ = bytes.Cut(name, []byte("."))
	digits, after, _ := bytes.Cut(rest, []byte("."))
	if len(digits) == 0 || len(bytes.Trim(digits, "0123456789")) > 0 {
		return list, 0, rest
	}
	number, err := strconv.Atoi(string(digits))
	if err != nil || number == 0 {
		return list, maxListed, after // which is refused
	}
	return list, number - 1, after
}

func pairField(list *[]pair, i int, part []byte) (*[]byte, error) {
	p, err := element(list, i)
	switch {
	case err != nil:
	case string(part) == "Name", string(part) == "Key":
		return &p.name, nil
	case string(part) == "Value":
		return &p.value, nil
	}
	return nil, err
}

func attributeField(list *[]attribute, i int, part []byte) (*[]byte, error) {
	a, err := element(list, i)
	switch {
	case err != nil:
		return nil, err
	case string(part) == "Name":
		return &a.name, nil
	}
	return a.scalar(bytes.TrimPrefix(part, []byte("Value."))), nil
}
