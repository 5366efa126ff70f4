package remote

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"testing"
	"unicode/utf16"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/internal/cli/command"
)

func sampleSetup(t testing.TB) string {
	t.Helper()
	data, err := os.ReadFile("testdata/queues.yaml")
	assert.NilError(t, err)
	return string(data)
}

// parsedAsJSON returns what a file means, with its payloads as -print would write them.
func parsedAsJSON(t *testing.T, text string) (*setup, string) {
	t.Helper()
	s, err := parseSetup(strings.NewReader(text))
	assert.NilError(t, err, text)
	for _, q := range s.Queues {
		for _, timer := range q.Timers {
			*timer = timer.encodable()
		}
	}
	return s, jsonText(s)
}

func TestSetupIsReadAsEditorsSaveIt(t *testing.T) {
	sample := sampleSetup(t)
	_, want := parsedAsJSON(t, sample)
	const payload = `{"user":12345678901234567890123,"price":1.10,"country":"no","text":"<😀>","none":null}`
	assert.Assert(t, strings.Contains(want, `"headers":{"version":"1.10"},"payload":`+payload), want)
	crlf := strings.ReplaceAll(sample, "\n", "\r\n")
	wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+crlf)))
	assert.NilError(t, err)
	for _, text := range []string{
		"\ufeff" + crlf, string(wide), strings.ReplaceAll(sample, "\n", "\r"), sample + "\x1a",
		"---\n" + sample + "---\n", strings.ReplaceAll(sample, "true", "True"),
		"\ufeff" + strings.NewReplacer("😀", `\ud83d\ude00`, "/", `\/`, `{"`, "{\r\n\t\"").Replace(want),
	} {
		_, got := parsedAsJSON(t, text)
		assert.Equal(t, got, want)
	}
}

// numberedKeys returns n members of a mapping, all with the same value.
func numberedKeys(n int, value string) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "k%d: %s, ", i, value)
	}
	return text.String()
}

func TestAMistakeInASetupHasItsLine(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		_, err := parseSetup(strings.NewReader(text))
		assert.Check(t, cmp.ErrorContains(err, want))
	}
	const queue = "queues:\n  q:\n    "
	const group = queue + "groups:\n      g:\n        "
	const timer = queue + "timers:\n      t:\n        "
	f("# nothing\n", "the file is empty")
	f("queus:", `line 1: queus: unknown key; did you mean "queues"?`)
	f("queues:\n- name: q", "line 1: queues: expected lines")
	f("queues:\n  q:\n  q:", "line 3: q: this key is already at line 2")
	f("queues:\n  '':", "line 2: queues: a name is empty")
	f("queues:\n\tq:", "line 2: invalid YAML")
	f("queues:\n\u00a0 q:", "line 2: the indentation has a no-break space")
	f("queues:\n  caf\xe9:", "line 2: this is not valid UTF-8")
	f("queues:\n---\nqueues:", "line 2: a second document")
	f("queues: &a\n  q: *a", "nested too deeply")
	f("{\"queues\": {\n\"q\": {},\n}}", "line 3: invalid JSON")
	f("{\"queues\": {\n\"q\": {},\n\"q\": {}}}", "line 3: q: this key is already at line 2")
	f(queue+"leaseTime: 5", `line 3: leaseTime: unknown key; an option of a queue belongs below "options"`)
	f(queue+"options: {leasTime: 5}", `line 3: leasTime: there is no such option; did you mean "leaseTime"?`)
	f(queue+"options: {leaseTime: 1.5}", "line 3: leaseTime:")
	f(queue+"options:\n      leaseTime:", "line 4: leaseTime: the value is missing")
	f(queue+"options: {leaseTime: [1]}", "line 3: leaseTime: expected a single value")
	f(queue+"options: {leaseTime: 120.0}", `line 3: leaseTime: "120.0" must be a whole number without a decimal point`)
	f(group+"where: null", "line 5: where: the value is missing")
	f(group+"flow: {rate: 0.5}", "{messages: 1, perSeconds: 2}")
	f("// note: queues\n{\"queues\": {}}", "line 1: JSON and YAML have no comments with // or /*")
	f("\n/* note */ {\"queues\": {}}", "line 2: JSON and YAML have no comments with // or /*")
	f("{\n\"queues\": {} // note\n}", "line 2: JSON and YAML have no comments with // or /*")
	f(queue+"options: {overflow: drop}", `line 3: overflow: "drop" is not reject or dropOldest`)
	f(queue+"options: {redeliveryJitterPercent: 101}", "101 is more than 100")
	f(queue+"options: {namespace: !Ref x}", "line 3: the tag !Ref")
	f(queue+"{create: false, preset: jobs}", "line 2: q: with create: false")
	f(group+"where: data.a ==== 1", "line 5: where:")
	f(group+"start: 1h", "line 5: start:")
	f(group+"{where: data exists, conflation: true}", "line 4: g: a group cannot have both")
	f(group+"flow: {rate: {burst: 1}}", "line 5: flow: rate.messages is required")
	f(group+"flow: {perKey: {weight: 1001}}", "line 5: perKey: weight must be between")
	f(group+"flow: {keySeparator: /, overrides: {a/b: {weight: 2}}}", "line 5: a/b: a key ends before")
	f(group+"flow: {overrides: {a: {rate: 2, lifted: [rate]}}}", "both set and lifted")
	f(queue+`groups: {"a\tb": }`, "has a control character")
	f(timer+`partition: "a\tb"`, `line 5: partition: "a\tb" has a control character`)
	f(timer+"payload:", "line 5: payload: it is empty")
	f(timer+"cron: 61 * * * *", "line 5: cron is invalid")
	f(timer+"cron: 0 0 30 2 *", "line 5: cron matches no date")
	f(timer+"cron: */5 * * * *", "quote a value that starts with *")
	f(timer+"timeZone: Europe/Roma", "line 5: timeZone: unknown time zone")
	f(timer+"transactionId: "+strings.Repeat("x", 65515), "line 5: transactionId: it is longer than 65514 bytes")
	f(timer+"headers: {"+numberedKeys(65, "x")+"}", "line 5: headers have more than 64 keys")
	f(timer+"headers: {a: "+strings.Repeat("x", 16<<10)+"}", "line 5: headers are larger than 16 KiB")
	f(group+"flow: {overrides: {"+numberedKeys(100_001, "{}")+"}}", "line 5: flow: it has more than 100000 overrides")
	f(timer+"cron: '@daily'", "line 4: t: the timer needs either payload")
	f(timer+"payload: {zip: 01234}", "line 5: zip: 01234 is not a number of JSON")
}

func withPayload(typed string) string {
	return "queues:\n  q:\n    timers:\n      t:\n        cron: '@daily'\n        payload: " +
		strings.ReplaceAll(typed, "\n", "\n          ")
}

func TestYAMLThatIsOftenMeantDifferentlyIsRefused(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		_, err := parseSetup(strings.NewReader(text))
		assert.Check(t, cmp.ErrorContains(err, want), text)
	}
	const group = "queues:\n  q:\n    groups:\n      g:\n        "
	f(group+"where: ! data.test = true", "line 5: YAML drops a !")
	f(group+"where: &a ! data.test = true", "line 5: YAML drops a !")
	f(group+`where: ! "data.test = true"`, "line 5: YAML drops a !")
	f(group+"where: !\n          data.test = true", "line 5: YAML drops a !")
	f(group+`where: ! [{field: data.a, op: exists}]`, "line 5: YAML drops a !")
	f(group+`where: [{field: data.a, op: "=", value: yes}]`, "line 5: value: yes may be a text")
	f("# \u2028\nqueues: {é😀: {groups: {g: {where: ! data exists}}}}", "YAML drops a !")
	f("queues: {q:jobs}", "line 1: q:jobs: YAML takes all of this for a key")
	f("queues:\n  q:\n    options:\n      task: team #1", `line 4: task: YAML takes "#1" for a comment`)
	f(withPayload("1")+"\n        partition: team #1", `line 7: partition: YAML takes "#1"`)
	f(withPayload("1")+"\n        headers:\n          a: b,", `line 8: a: YAML takes all of "b,"`)
	f(withPayload("{kind:paper}"), "line 6: kind:paper: YAML takes all of this for a key")
	f(withPayload("{kind=paper}"), "line 6: kind=paper: YAML takes all of this for a key")
	f(withPayload("{text: Hello, world}"), "line 6: world: the value is missing")
	f(withPayload("{price: 1,50}"), "line 6: 50: the value is missing")
	f(withPayload("\nchannel: #alerts"), "line 7: channel: the value is missing")
	f(withPayload("\n- a\n- #b"), "line 8: payload: the value is missing")
	f(withPayload("\ntext: Order #5 has shipped"), `line 7: text: YAML takes "#5 has shipped" for a comment`)
	f(withPayload("\n- Order #5"), `line 7: payload: YAML takes "#5" for a comment`)
	f(withPayload("Order #5"), `line 6: payload: YAML takes "#5" for a comment`)
	f(withPayload("{text: ! urgent}"), "line 6: YAML drops a !")
	f(withPayload("\n! text: urgent"), "line 7: YAML drops a !")
	f(withPayload("{text: &more to come}"), "line 6: YAML takes &more for an anchor")
	f(withPayload("\nop: >\nn: 1"), "line 7: YAML takes > and |")
	f(withPayload("{enabled: Off}"), "line 6: enabled: Off may be a text or a truth value")
	f(withPayload("{appVersion: 1.10}"), "line 6: appVersion: 1.10 would be a number")
	f(withPayload("{phone: +39061234}"), "line 6: phone: +39061234 is not a number of JSON")
	f(withPayload("{mode: 0o644}"), "line 6: mode: 0o644 is not a number of JSON")
	f(withPayload("\na: 1,\nb: 2"), `line 7: a: YAML takes all of "1,"`)
	f(withPayload("\na: 1 // one"), `line 7: a: YAML takes all of "1 // one"`)
	f(withPayload("{“a”: 1}"), "line 6: “a”: curly quotes")
	f(withPayload("{a: ‘b’}"), "line 6: a: curly quotes")
	f(withPayload("\nkind:paper"), `line 6: payload: YAML takes "kind:paper" for a text`)
	f(withPayload("\n- a\n  - b"), "line 8: YAML joins this line")
	f(withPayload("\na: 1\n  b:c"), "line 8: YAML joins this line")
	f(withPayload(`'{"a": 1}'`), "line 6: payload: this is JSON within a text")
	f(withPayload("|\n[1]"), "line 6: payload: this is JSON within a text")
}

func TestAPayloadThatIsPlainlyMeantIsKept(t *testing.T) {
	f := func(typed, want string) {
		t.Helper()
		s, err := parseSetup(strings.NewReader("x-unused: &unused 1\n" + withPayload(typed)))
		assert.NilError(t, err, typed)
		assert.Check(t, cmp.Equal(string(s.Queues["q"].Timers["t"].Payload), want))
	}
	f("{at: 12:30, day: 2026-01-31, url: http://a/b#c, axis: y}",
		`{"at":"12:30","day":"2026-01-31","url":"http://a/b#c","axis":"y"}`)
	f(`{on: "no", a: null, b: '! #c', d: !!str 5, e: Hi!}`, `{"on":"no","a":null,"b":"! #c","d":"5","e":"Hi!"}`)
	f(`{price: 1.10, version: 1.5, "release": 2.0}`, `{"price":1.10,"version":1.5,"release":2.0}`)
	f("\na: b # note\nn: 5 #note\nc: #note\n  d: e, f", `{"a":"b","n":5,"c":{"d":"e, f"}}`)
	f("\ntext: two\n  lines\nblock: |\n  - a", `{"text":"two lines","block":"- a"}`)
	f("[&a x, *a]", `["x","x"]`)
	f("report:daily", `"report:daily"`)
}

// A file that is accepted must mean the same after it has been printed.
func FuzzSetup(f *testing.F) {
	f.Add([]byte(sampleSetup(f)))
	f.Add([]byte(`{"queues":{"\u202e\u001b \ufeff":{"timers":{"<<":{"cron":"@daily","payload":[1e999,-0,"~",{}]}}}}}`))
	f.Add([]byte("x-a: &a [*a, *a]"))
	f.Add([]byte(withPayload(`{"version": 1.10, a: "yes", b: "c,"}`)))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := parseSetup(bytes.NewReader(data)); err != nil {
			return
		}
		s, want := parsedAsJSON(t, string(data))
		printed, err := formatSetup(s)
		assert.NilError(t, err)
		assert.Assert(t, !strings.ContainsFunc(strings.ReplaceAll(printed, "\n", ""), command.UnsafeForTerminal))
		_, got := parsedAsJSON(t, printed)
		assert.Assert(t, sameJSON([]byte(got), []byte(want)), "%s\n%s", got, want)
	})
}
