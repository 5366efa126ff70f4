package sqs

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"queend/api/internal/httpx"
)

// redrivePolicy says where a message goes that was received too often (SQ42). The zero value is no policy.
type redrivePolicy struct {
	ARN         string
	MaxReceives int64
}

const maxReceiveCount = 1000

func (q queue) redrivePolicy() redrivePolicy { return policyIn(q.Annotations) }

// policyIn ignores an invalid policy, which only an import can have stored.
func policyIn(annotations map[string]string) redrivePolicy {
	if arn := annotations[targetAnnotation]; arn != "" {
		p := redrivePolicy{arn, parseInt(annotations[receivesAnnotation])}
		if p.MaxReceives >= 1 && p.MaxReceives <= maxReceiveCount && p.target() != "" {
			return p
		}
	}
	return redrivePolicy{}
}

// Target returns the dead-letter queue that annotations name, or "".
func (*API) Target(annotations map[string]string) string { return policyIn(annotations).target() }

func (p redrivePolicy) target() string { return queueOfARN(p.ARN) }

// String returns the value of the attribute RedrivePolicy. It has no spaces, because Terraform compares it as text.
func (p redrivePolicy) String() string {
	if p.ARN == "" {
		return ""
	}
	text := httpx.AppendString([]byte(`{"deadLetterTargetArn":`), p.ARN)
	return string(text) + `,"maxReceiveCount":` + formatInt(p.MaxReceives) + "}"
}

// maxPolicyBytes is more than a policy with the longest name of a queue needs.
const maxPolicyBytes = 4096

// parseRedrivePolicy reads the attribute, of which "" means no policy. problem says why it is invalid.
func parseRedrivePolicy(text []byte) (p redrivePolicy, problem string) {
	var members struct {
		ARN         *string         `json:"deadLetterTargetArn"`
		MaxReceives json.RawMessage `json:"maxReceiveCount"`
	}
	switch {
	case len(text) == 0:
		return p, ""
	case len(text) > maxPolicyBytes || json.Unmarshal(text, &members) != nil:
		return p, "Redrive policy is not a valid JSON map."
	case members.ARN == nil:
		return p, "Redrive policy does not contain mandatory attribute: deadLetterTargetArn."
	case members.MaxReceives == nil:
		return p, "Redrive policy does not contain mandatory attribute: maxReceiveCount."
	case queueOfARN(*members.ARN) == "":
		return p, "Invalid value for deadLetterTargetArn."
	}
	count := strings.Trim(string(members.MaxReceives), `"`)
	n, err := strconv.ParseInt(count, 10, 64)
	if err != nil || n < 1 || n > maxReceiveCount {
		return p, "Invalid value for maxReceiveCount: " + count + ", valid values are from 1 to 1000 both inclusive."
	}
	return redrivePolicy{*members.ARN, n}, ""
}

// checkRedrivePolicy returns the policy for a queue as it will be shown, unless it breaks SQ43.
func (c *call) checkRedrivePolicy(q queue, text []byte) (string, error) {
	p, problem := parseRedrivePolicy(text)
	if p.ARN != "" {
		target, err := c.queueNamed(p.target())
		switch {
		case isNotFound(err):
			problem = "Dead letter target does not exist."
		case err != nil:
			return "", err
		case target.isFIFO() != q.isFIFO():
			problem = "Dead-letter queue must be same type of queue as the source."
		case !target.allowsSource(q.Name) && !c.redrivesTo(q.Name, target.Name):
			problem = "The RedriveAllowPolicy of the dead-letter queue does not allow this source queue."
		}
	}
	if problem != "" {
		return "", invalidValue(redriveAttribute.name, text, problem)
	}
	return p.String(), nil
}

// redrivesTo reports whether a queue exists and has a dead-letter queue already. An application that declares its
// queues at each start must still start after the RedriveAllowPolicy has changed.
func (c *call) redrivesTo(name, target string) bool {
	setup, err := c.Broker.Admin.Setup(c.Tenant, name)
	return err == nil && policyIn(setup.Annotations).target() == target
}

// allowPolicy says which queues may name a queue as their dead-letter queue (SQ43).
type allowPolicy struct {
	Permission string   `json:"redrivePermission"`
	Sources    []string `json:"sourceQueueArns"`
}

const maxAllowedSources = 10

func allowPolicyProblem(text []byte) string {
	var p allowPolicy
	switch {
	case json.Unmarshal(text, &p) != nil:
		return "It must be an object with redrivePermission, and for byQueue the list sourceQueueArns."
	case !slices.Contains([]string{"allowAll", "denyAll", "byQueue"}, p.Permission):
		return "redrivePermission must be allowAll, denyAll or byQueue."
	case (p.Permission == "byQueue") != (len(p.Sources) > 0), len(p.Sources) > maxAllowedSources:
		return "sourceQueueArns must have 1 to 10 queues with byQueue, and none otherwise."
	case slices.ContainsFunc(p.Sources, func(arn string) bool { return queueOfARN(arn) == "" }):
		return "An element of sourceQueueArns is no ARN."
	}
	return ""
}

func (q queue) allowsSource(name string) bool {
	var p allowPolicy
	if json.Unmarshal([]byte(q.value(redriveAllow)), &p) != nil { // the queue has no such policy
		return true
	}
	listed := slices.ContainsFunc(p.Sources, func(arn string) bool { return queueOfARN(arn) == name })
	return listed || p.Permission == "allowAll"
}
