package sqs

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"queend/api/internal/httpx"
)

// An access policy is stored and shown, so that code which declares one runs. Only tokens grant access (SQ47).

// policyDocument is the attribute Policy.
type policyDocument struct {
	Version   string `json:",omitempty"`
	ID        string `json:"Id,omitempty"`
	Statement statements
}

type statement = map[string]any

// statements is a list, which JSON may give as its only element.
type statements []statement

// UnmarshalJSON implements json.Unmarshaler.
func (s *statements) UnmarshalJSON(text []byte) error {
	if text[0] == '{' {
		text = slices.Concat([]byte("["), text, []byte("]"))
	}
	return json.Unmarshal(text, (*[]statement)(s))
}

func accessPolicyProblem(text []byte) string {
	var p policyDocument
	if json.Unmarshal(text, &p) != nil || p.Statement == nil {
		return "It must be an object with a Statement."
	}
	return ""
}

// checkAccessPolicy refuses a denial that would promise a protection that is not there.
func (c *call) checkAccessPolicy(text []byte) (string, error) {
	value, err := accessPolicy.check(string(text))
	if err != nil || value == "" {
		return value, err
	}
	var p policyDocument
	if err := json.Unmarshal(text, &p); err != nil {
		return "", err
	}
	for _, s := range p.Statement {
		switch {
		case s["Effect"] == "Allow":
		case !requiresTLS(s):
			return "", accessPolicy.invalid("This broker would not enforce that Deny. Limit access with tokens.")
		case !strings.HasPrefix(c.endpoint().base, "https://"):
			return "", accessPolicy.invalid("It denies requests without TLS, but the URLs of this broker use http.")
		}
	}
	return value, nil
}

// requiresTLS reports whether a statement denies only requests without TLS.
func requiresTLS(s statement) bool {
	conditions, _ := s["Condition"].(map[string]any)
	booleans, _ := conditions["Bool"].(map[string]any)
	value := fmt.Sprint(booleans["aws:SecureTransport"]) // a string or a boolean, perhaps in a list
	return s["Effect"] == "Deny" && strings.Trim(value, "[]") == "false"
}

var _ = add("AddPermission", httpx.ReadWrite, addPermission)

func addPermission(c *call) error {
	q, err := c.queue()
	switch {
	case err != nil:
		return err
	case len(c.in.accounts) == 0:
		return missing("AWSAccountIds")
	case len(c.in.actionNames) == 0:
		return missing("Actions")
	case len(slices.Concat(slices.Concat(c.in.accounts, c.in.actionNames)...)) > maxTextBytes:
		return invalidParameter.with("The accounts and actions are too long for a policy.")
	}
	added := statement{
		"Sid": string(c.in.label), "Effect": "Allow", "Resource": c.endpoint().arn(q.Name),
		"Principal": map[string]any{"AWS": oneOrList("arn:aws:iam::", c.in.accounts, ":root")},
		"Action":    oneOrList("SQS:", c.in.actionNames, ""),
	}
	return c.editPolicy(q, func(all statements, labelled int) (statements, error) {
		if labelled >= 0 {
			return nil, invalidValue("Label", c.in.label, "Already exists.")
		}
		return append(all, added), nil
	})
}

// oneOrList returns each name between two texts. A policy gives a single one without a list.
func oneOrList(before string, names [][]byte, after string) any {
	var all []string
	for _, name := range names {
		all = append(all, before+string(name)+after)
	}
	if len(all) == 1 {
		return all[0]
	}
	return all
}

var _ = add("RemovePermission", httpx.ReadWrite, removePermission)

func removePermission(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	return c.editPolicy(q, func(all statements, labelled int) (statements, error) {
		if labelled < 0 {
			return nil, invalidValue("Label", c.in.label, "can't find label.")
		}
		return slices.Delete(all, labelled, labelled+1), nil
	})
}

// editPolicy changes the statements of a queue's policy. labelled is the index of that with the request's label, or -1.
func (c *call) editPolicy(q queue, change func(all statements, labelled int) (statements, error)) error {
	if !isName(c.in.label) {
		return invalidValue("Label", c.in.label, "It must have 1 to 80 letters, digits, hyphens or underscores.")
	}
	hasLabel := func(s statement) bool { return s["Sid"] == string(c.in.label) }
	first := policyDocument{Version: "2008-10-17", ID: c.endpoint().arn(q.Name) + "/SQSDefaultPolicy"}
	return c.edit(q.Name, func(e *queueEdit) (details map[string]any, err error) {
		var p policyDocument
		if json.Unmarshal([]byte(e.value(accessPolicy)), &p) != nil { // the queue has no policy
			p = first
		}
		p.Statement, err = change(p.Statement, slices.IndexFunc(p.Statement, hasLabel))
		if err != nil {
			return nil, err
		}
		value, err := p.value()
		if err != nil {
			return nil, err
		}
		e.assign(assignment{accessPolicy, value})
		return map[string]any{accessPolicy.name: httpx.ShortDetail(value)}, nil
	})
}

// value returns the policy as the value of its attribute, which is "" without statements.
func (p policyDocument) value() (string, error) {
	if len(p.Statement) == 0 {
		return "", nil
	}
	text, err := json.Marshal(p)
	if err != nil {
		return "", err
	}
	return accessPolicy.check(string(text))
}
