package timerapi

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/timer"
	"queend/internal/timer/crontab"
)

// The reasons for which a body or a query is rejected, besides those of the broker.
const (
	reasonBadBody         = "timers_bad_body"
	reasonDelayRequired   = "timers_delay_required"
	reasonPayloadRequired = "timers_payload_required"
	reasonNotBase64       = "timers_payload_not_base64"
	reasonServerOwned     = "timers_server_owned_field"
)

func reject(reason, format string, args ...any) error {
	return &engine.Rejection{Code: engine.CodeTimersBadRequest, Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

// orReject returns err if it is a rejection or nil, and else makes it one with a reason.
func orReject(err error, reason string) error {
	if err == nil || errors.As(err, new(*engine.Rejection)) {
		return err
	}
	return reject(reason, "%v", err)
}

// decodeBody decodes the body of a call. The operations alias it.
func decodeBody(body []byte, top httpx.Place, maxOps int) (ops []timer.Op, err error) {
	err = httpx.ReadBatch(body, top, func(s *jsonscan.Scanner, at httpx.Place) (err error) {
		ops, err = ReadOperations(s, at, maxOps)
		return err
	})
	return ops, orReject(err, reasonBadBody)
}

// ReadOperations consumes the array at s, which may be the rider of a transaction. The error is a
// *engine.Rejection, or one of the scanner.
func ReadOperations(s *jsonscan.Scanner, at httpx.Place, maxOps int) ([]timer.Op, error) {
	var ops []timer.Op
	err := s.Array(func(i int) error {
		if i == maxOps {
			return reject(timer.ReasonTooManyOps, "a call may have at most %d timers (QUEEN_TIMERS_MAX_OPS_PER_CALL)", maxOps)
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		d := opDecoder{at: at}
		if rejection, ok := errors.AsType[*engine.Rejection](orReject(d.decode(v), timer.ReasonBadOp)); ok {
			return reject(rejection.Reason, "timer %d: %s", i, rejection.Detail)
		}
		ops = append(ops, d.Op)
		return nil
	})
	return ops, err
}

// serverOwned are the members that a client might expect to have an effect, but that only the broker
// sets. Ignoring one would hide a mistake.
var serverOwned = map[string]bool{
	"producerSub": true, "messageId": true, "deliverAt": true, "delaySeconds": true, "attempts": true,
	"claimToken": true, "claimedUntil": true, "tenant": true, "tenantId": true,
	"producer_sub": true, "message_id": true, "deliver_at": true, "delay_seconds": true,
	"claim_token": true, "claimed_until": true, "tenant_id": true,
}

// opDecoder decodes one operation. The broker checks its values.
type opDecoder struct {
	timer.Op
	at                      httpx.Place
	op                      string
	delay, instant, payload jsonscan.Value
}

func (d *opDecoder) decode(v jsonscan.Value) error {
	if v.Kind != jsonscan.Object {
		return httpx.ErrObject
	}
	s := v.Scanner()
	err := s.Object(func(key []byte) error {
		if name := string(key); name == "deliverAt" || name == "delaySeconds" {
			return reject(reasonServerOwned, "%q is not for clients to set: give the time as delayMs, or as dueInstant for a time of the calendar", name)
		}
		if serverOwned[string(key)] || strings.HasPrefix(string(key), "_") {
			return reject(reasonServerOwned, "%.100q is not for clients to set", key)
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		return d.member(string(key), v)
	})
	d.Cancel = d.op == "cancel"
	switch {
	case err != nil:
		return err
	case d.Queue == "":
		return reject(timer.ReasonQueueRequired, "queue is required")
	case d.Cancel:
		return nil
	case d.op != "schedule" && d.op != "reschedule":
		return fmt.Errorf("op must be schedule, reschedule or cancel, got %.100q", d.op)
	}
	if err := d.at.CheckOptions(d.Queue, d.Options); err != nil {
		return fmt.Errorf("priority %w", err)
	}
	return d.finishSchedule()
}

func (d *opDecoder) member(key string, v jsonscan.Value) (err error) {
	if v.Kind == jsonscan.Null && key != "partition" {
		return nil
	}
	switch key {
	case "op":
		return httpx.ReadText(key, v, &d.op)
	case "queue":
		if v.Kind != jsonscan.String {
			return reject(timer.ReasonQueueRequired, "queue must be a string")
		}
		return httpx.ReadText(key, v, &d.Queue)
	case "timerKey":
		return httpx.ReadText(key, v, &d.Key)
	case "partition":
		return readNonEmpty(key, v, &d.Partition)
	case "cron":
		return d.readCron(v)
	case "timeZone":
		return readNonEmpty(key, v, &d.TimeZone)
	case "payloadZstd":
		return httpx.ReadBool(key, v, &d.Zstd)
	case "follow":
		return httpx.ReadBool(key, v, &d.Follow)
	case "encrypted":
		return httpx.ReadBool(key, v, &d.Encrypted)
	case "priority", "ttlSeconds":
		httpx.ReadOption(key, v, &d.Options)
	case "preset":
		d.Jobs = httpx.IsJobsPreset(v)
		if !d.Jobs {
			return errors.New("preset " + httpx.NotAPreset)
		}
	case "delayMs":
		d.delay = v
	case "dueInstant":
		d.instant = v
	case "payload":
		d.payload = v
	case "txn":
		if d.TxnID, err = v.Name(); err != nil {
			return fmt.Errorf("txn is %w", err)
		}
	case "headers":
		d.Headers = v.Raw
		if err := httpx.CheckHeaders(v); err != nil {
			return fmt.Errorf("headers %w", err)
		}
	default:
		return d.at.Ignore(key, v.Kind)
	}
	return nil
}

func readNonEmpty(key string, v jsonscan.Value, into *string) error {
	err := httpx.ReadText(key, v, into)
	if err == nil && *into == "" {
		return fmt.Errorf("%s is empty", key)
	}
	return err
}

// readCron accepts tabs between the fields, as a crontab file has them.
func (d *opDecoder) readCron(v jsonscan.Value) error {
	text, err := v.Text()
	switch {
	case err != nil:
		return fmt.Errorf("cron is %w", err)
	case len(text) == 0:
		return errors.New("cron is empty")
	}
	d.Cron = strings.Map(func(c rune) rune {
		if unicode.IsControl(c) && unicode.IsSpace(c) {
			return ' '
		}
		return c
	}, string(text))
	if crontab.Ambiguity(d.Cron) != nil { // the broker refuses it for a new timer
		d.at.Warn("cron", fmt.Sprintf("cron %+.100q can be read in two ways, and is accepted only for a timer that "+
			"already runs by it; it means %+.100q", d.Cron, crontab.Plain(d.Cron)))
	}
	return nil
}

// finishSchedule converts the members that only a schedule needs.
func (d *opDecoder) finishSchedule() error {
	if err := d.readTime(); err != nil {
		return err
	}
	text, err := d.payload.Text()
	if err != nil {
		return reject(reasonPayloadRequired, "payload is required, as a string in base64")
	}
	if d.Payload, err = base64.StdEncoding.AppendDecode(nil, text); err != nil {
		return reject(reasonNotBase64, "payload is not standard base64 with padding: %v", err)
	}
	return nil
}

// readTime prefers dueInstant to delayMs (T29).
func (d *opDecoder) readTime() error {
	var ok bool
	d.Instant = d.instant.Raw != nil
	optional := d.Cron != "" || d.Instant
	if d.Delay, ok = httpx.DelayMicros(d.delay); !ok && (!optional || d.delay.Raw != nil) {
		return reject(reasonDelayRequired, "delayMs is required, as a number")
	}
	if !d.Instant {
		return nil
	}
	if d.Delay, ok = consume.ParseTime(httpx.ScalarText(d.instant)); !ok {
		return errors.New("dueInstant is " + httpx.NotATime)
	}
	return nil
}
