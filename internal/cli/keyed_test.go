package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"queend/api"
	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/engine"
	"queend/internal/transfer"
)

func TestKeysChangeOnlyAsAsked(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.refused(exit.Empty, "kv list", "no namespaces")
	s.stdoutWithInput(exit.OK, "{\r\n \"a\": 1\r\n}\r\n", "kv", "put", "n", "a/b", "-", "-ttl", "1h", "-expect", "0")
	s.refused(exit.Failure, "kv put n a/b 2 -forever -expect 0", "has version 1")
	s.refused(exit.Failure, "kv put n a/b word -forever", "-text")
	s.refused(exit.Failure, "kv incr n a/b -forever", "is not a number")
	s.refused(exit.Failure, "kv delete n a/b -expect 9 -yes", "has version 1")
	s.refused(exit.Usage, "kv delete n a/b", `with the value {"a":1}`, "add -yes")
	for _, line := range []string{"kv put n a/b 2", "kv put n a/b 2 -ttl 1 -forever", "kv put n a/b 2 -ttl 0", "kv put n a/b 2 -forever -expect=", "kv incr n c 1,5 -forever"} {
		s.refused(exit.Usage, line)
	}
	s.contains(s.do("kv get n a/b"), `{"a":1}`)
	s.contains(s.do("kv incr n c -0.25 -forever"), "-0.25\n")
	s.refused(exit.Failure, "kv incr n c -max 0.5 -forever", "is at -0.25")
	s.stdoutOf(exit.OK, "kv", "put", "-text", "-forever", "n", "\x1b[2J", "\u009b")
	s.contains(s.do("kv list n"), `\u001b[2J`, `"\u009b"`, "59m")
	s.do("kv delete n a/b -yes")
	s.refused(exit.Empty, "kv get n a/b", "does not exist")
	s.contains(s.do("maintenance -kv disabled"), "key-value store    disabled", "timer firing       enabled")
	s.refused(exit.Failure, "kv get n c", "503 kv_disabled")
}

func TestAPermitEndsByItsTokenOrWithConsent(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.contains(s.do("lock acquire l -ttl 1h -owner a"), "token 1")
	s.refused(exit.Failure, "lock acquire l -ttl 1h -owner b", `held by "a"`)
	s.contains(s.do("lock acquire l -ttl 1h -owner b -limit 2"), "slot 1")
	s.contains(s.do("lock renew l 1 -ttl 1h"), "token 3")
	s.refused(exit.Failure, "lock release l 1", "another token")
	s.refused(exit.Usage, "lock release l", "TOKEN or -force")
	s.refused(exit.Usage, "lock release l -force", `owner "a"`, "add -yes")
	s.do("lock release l 3 -dry-run")
	listed, shown := s.lines(s.do("lock list -json")), s.lines(s.do("lock show l -json"))
	if len(listed) != 2 || stripTimesOf(listed) != stripTimesOf(shown) {
		t.Errorf("%v\n%v", listed, shown)
	}
	s.do("lock release l 3")
	s.do("lock release l -force -slot 1 -yes")
	s.refused(exit.Empty, "lock list")
}

// stripTimesOf formats permits without their times, which the two routes write differently.
func stripTimesOf(permits []map[string]any) (text string) {
	for _, p := range permits {
		text += fmt.Sprintln(p["name"], p["slot"], p["owner"], p["token"])
	}
	return text
}

func TestATimerNeedsOneClearTime(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	for _, flags := range []string{"", "-at 1h", "-at 2020-01-01", "-delay 1h -at 2999-01-01", "-delay 1h -zone UTC", "-delay 1h -cron="} {
		s.refused(exit.Usage, "timer schedule q k 1 "+flags)
	}
	s.refused(exit.Usage, "push q 1 -delay 1h -at 2999-01-01")
	s.refused(exit.Empty, "timer list")
	at := command.FormatTime(time.Now().Add(time.Hour).Truncate(time.Second))
	s.contains(s.do("push q 1 2 -at "+at), "2 scheduled")
	s.contains(s.do("timer list q"), strings.TrimSuffix(at, "Z"))
	s.do("timer schedule q k 1 -cron @yearly -zone Europe/Rome -header a=b")
	s.contains(s.do("timer show q k"), "-12-31T23:00:00", "@yearly in Europe/Rome", "a=b")
	s.refused(exit.Usage, "timer cancel q k", "add -yes")
	s.do("timer cancel q k -yes")
	s.refused(exit.Failure, "timer cancel q k -yes", "not pending")
	s.refused(exit.Empty, "timer show q k", "not pending")
}

// withKeyedData returns a broker with more timers and keys than one request holds.
func withKeyedData(t *testing.T) *testBroker {
	s := newTestBroker(t)
	s.stdoutWithInput(exit.OK, strings.Repeat("1\n", 2*transfer.KeyedOps+1), "push", "q", "-id", "t", "-delay", "1h")
	s.do("timer schedule q a {} -delay 2h -partition p -header h=v -id mine")
	s.do("timer schedule r yearly null -cron @yearly -zone Asia/Tokyo")
	s.do("timer schedule r postponed 1 -cron @daily -delay 10d")
	_, err := s.client().ApplyTimers(t.Context(),
		client.TimerOp{Queue: "s", Key: "bytes", TransactionID: "b", Payload: []byte{0xff}, Delay: time.Hour},
		client.TimerOp{Queue: "s", Key: "empty", TransactionID: "e", Payload: []byte{}, Delay: time.Hour})
	for n := 0; n < 5 && err == nil; n++ {
		ops := make([]client.KVOp, 201)
		for i := range ops {
			ops[i] = client.KVOp{Op: client.KVPut, Namespace: "many", Key: fmt.Sprint(n, "/", i), Value: []byte("null"), Forever: true}
		}
		ops[0].Forever, ops[0].TTLSeconds = false, 3600<<(7*n) // the last ends with the year 9999
		_, err = s.client().KV(t.Context(), ops...)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.do("lock acquire l -ttl 1h")
	s.post("/streams/v1/queries", map[string]any{"name": "sums", "source_queue": "q", "config_hash": "1"})
	return s
}

func TestAnImportHasTheTimersAndKeysOfTheExport(t *testing.T) {
	t.Parallel()
	from, to := withKeyedData(t), newTestBroker(t)
	from.contains(from.do("streams"), "sums")
	text, said := from.run(exit.OK, "", "export")
	from.contains(said, "518 timers and 1005 keys exported", "permits of locks were not exported", `stream queries was not exported, but queend backup keeps it: "sums"`)
	begin := time.Now()
	to.contains(to.stdoutWithInput(exit.OK, text, "import"), "518 timers, 1005 keys, 0 keys known already")
	slack := time.Since(begin) + time.Second
	want, got := from.lines(text), to.lines(to.do("export"))
	if len(got) != len(want) {
		t.Fatalf("%d lines, want %d", len(got), len(want))
	}
	for i := range want {
		for _, name := range []string{"deliverAt", "expiresAt"} {
			if late := to.timeIn(got[i], name).Sub(to.timeIn(want[i], name)); late < 0 || late > slack || late > 0 && want[i]["cron"] != nil {
				t.Fatalf("line %d: %s has moved by %v", i+1, name, late)
			}
			got[i][name], want[i][name] = nil, nil
		}
		if fmt.Sprint(got[i]) != fmt.Sprint(want[i]) { // the order of the lines is that of firing
			t.Fatalf("line %d:\n%v\n%v", i+1, got[i], want[i])
		}
	}
	to.refused(exit.Empty, "lock list")
	to.do("kv put many 0/1 2 -forever")
	to.contains(to.stdoutWithInput(exit.OK, text, "import"), "0 keys, 1005 keys known already")
	to.contains(to.do("kv get many 0/1"), "2")
	if only := from.lines(from.do("export -queue r")); len(only) != 2 {
		t.Errorf("a queue that has only timers: %v", only)
	}
}

// timeIn returns a time in a line, or the zero time if the line has no such member.
func (s *testBroker) timeIn(line map[string]any, name string) (at time.Time) {
	s.Helper()
	if text, ok := line[name].(string); ok {
		if err := at.UnmarshalText([]byte(text)); err != nil {
			s.Fatal(err)
		}
	}
	return at
}

func TestAnImportNamesTheLineOfABadTimerOrKey(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	const good = `{"kind":"kv","namespace":"n","key":"good","value":1,"forever":true}` + "\n"
	const timer = `{"kind":"timer","queue":"q","key":"k","transactionId":"t",`
	for line, want := range map[string]string{
		`{"kind":"kv","namespace":"n","key":"k","value":1}`:                          `either "expiresAt" or "forever"`,
		`{"kind":"kv","namespace":"n","key":"k","value":1,"expiresAt":"01/02/2999"}`: "not a time",
		`{"kind":"kv","namespace":"n","key":"k","forever":true}`:                     "value",
		`{"kind":"kv","namespace":"N","key":"k","value":1,"forever":true}`:           "kv_bad_request",
		timer + `"payload":1}`:                                    "not a time",
		timer + `"deliverAt":"2020-01-01T00:00:00Z"}`:             `either "payload"`,
		timer + `"payload":1,"deliverAt":"2999-01-01T00:00:00Z"}`: "timer_horizon_exceeded",
	} {
		_, said := s.run(exit.Failure, good+line, "import")
		s.contains(said, "line 2: ", want)
	}
	out, said := s.run(exit.OK, `{"kind":"kv","namespace":"n","key":"k","value":1,"expiresAt":"2020-01-01 00:00:00Z"}`+"\n"+
		timer+`"payload":1,"deliverAt":"2020-01-01T00:00:00Z","cron":"@yearly"}`, "import")
	s.contains(out, "1 timer, 0 keys, 0 keys known already, 1 expired")
	s.contains(said, "1 recurring timer became due")
}

func TestAnExportWarnsOfTheMetadataOfPositions(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	position := client.GroupPosition{Queue: "q", Partition: "p", Group: "g", Offset: new(int64(1)), Metadata: "run 7"}
	if _, err := s.client().Commit(t.Context(), client.Transaction{Positions: []client.GroupPosition{position}}); err != nil {
		t.Fatal(err)
	}
	s.contains(s.stderrOf(exit.OK, "export"), `metadata of the positions of group "g" was not exported`)
}

func TestAnExportHasThePlaintextOfAnEncryptedTimer(t *testing.T) {
	t.Parallel()
	from, to := newKeyed(t, t.TempDir(), 1), newKeyed(t, t.TempDir(), 2)
	from.do("queue configure q -create encryptionEnabled=true")
	from.do("timer schedule q k -text secret -delay 1h")
	to.stdoutWithInput(exit.OK, from.do("export"), "import")
	to.contains(to.do("timer show q k"), `"secret"`)
}

func TestAcquireSaysThatTheOwnerHasThePermitAlready(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.contains(s.do("lock acquire l -ttl 1m -owner a"), "acquired slot 0")
	s.contains(s.do("lock acquire l -ttl 1h -owner a"), "already held: slot 0", "expiry is unchanged")
	s.contains(s.do("lock acquire l -ttl 1h -owner a -json"), `"token":1,"already":true`)
}

func TestKeyedCommandsNeedOnlyTheRoleOfTheirJob(t *testing.T) {
	t.Parallel()
	s, create := withTokens(t)
	admin, reader := create("-role admin"), create("-role read-only")
	for i, key := range []string{"k", "..", "/a//b/", "%2F?#+é"} {
		s.do(fmt.Sprint("kv put n ", key, " ", i, " -forever", admin))
		s.contains(s.do("kv get n "+key+reader), fmt.Sprintln(i))
	}
	s.refused(exit.Empty, "kv get n other"+reader, "does not exist")
	s.contains(s.stderrOf(exit.Failure, append([]string{"kv", "get", "n", ""}, strings.Fields(reader)...)...), "empty")

	s.do("lock acquire longer -ttl 1h" + admin)
	s.refused(exit.Empty, "lock show l"+reader)
	for range 11 {
		s.do("lock acquire l -ttl 1h -limit 11" + admin)
	}
	if shown := s.lines(s.do("lock show l -json" + reader)); len(shown) != 11 || shown[10]["slot"] != 10.0 {
		t.Errorf("%v", shown)
	}
	s.refused(exit.Failure, "lock show l"+create("-role read-only -queue other"), "403")
	s.contains(s.do("lock show l"+create("-role read-only -queue l")), "SLOT")
	s.refused(exit.Failure, "lock show l#0"+reader, "not the name of a lock")

	writer := create("-role write-only")
	s.do("timer schedule q k 1 -delay 1h" + writer)
	s.contains(s.do("timer cancel q k -yes"+writer), "cancelled")
}

func TestDeleteAndPurgeWarnOfTheTimersThatStay(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	s.do("timer schedule other k 1 -delay 1h")
	if said := s.stderrOf(exit.OK, "queue", "delete", "q", "-dry-run"); said != "" {
		t.Errorf("without timers: %s", said)
	}
	s.do("timer schedule q k 1 -delay 1h")
	for _, flag := range []string{"-dry-run", "-yes"} {
		s.contains(s.stderrOf(exit.OK, "queue", "purge", "q", flag), "1 pending timer", "queend timer cancel q -all")
		s.contains(s.stderrOf(exit.OK, "queue", "delete", "q", flag), "1 pending timer", "default options", "queend timer cancel q -all")
	}
}

func TestWhyMentionsPendingAndOverdueTimers(t *testing.T) {
	t.Parallel()
	clock := newClock()
	s := newTestBrokerWith(t, engine.Config{Now: func() int64 { return clock() - time.Hour.Microseconds() }}, api.Config{})
	s.do("maintenance -timers-fire disabled")
	s.do("timer schedule q later 1 -delay 2h")
	s.refused(exit.Failure, "why q", "does not exist", "1 pending timer", "the next is due at")
	s.do("push q 1")
	s.do("timer schedule q late 1 -delay 1s")
	out, said := s.run(exit.OK, "", "why", "q", "-json")
	s.contains(said, "2 pending timers", "overdue", "-timers-fire")
	if len(s.lines(out)) != 1 {
		t.Errorf("more than the diagnosis: %s", out)
	}
}
