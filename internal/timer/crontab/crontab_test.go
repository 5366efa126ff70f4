package crontab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

func TestAmbiguousExpressionIsRefusedWithItsReadings(t *testing.T) {
	f := func(expression string, readings ...string) {
		t.Helper()
		for _, reading := range readings {
			assert.ErrorContains(t, Ambiguity(expression), ` "`+reading+`" `)
			assert.Assert(t, read(reading) != nil, reading)
			assert.NilError(t, Ambiguity(reading))
		}
	}
	f("0 12 * * ? *", "0 12 * * *", "0 12 * * * *")
	f("0/15 * * * ? *", "0/15 * * * *", "0/15 * * * * *")
	f("0 8 1 * ? *", "0 8 1 * *", "0 8 1 * * *")
	f("0 18 ? * 2-6 *", "0 18 * * MON-FRI", "0 18 * * 2-6 *")
	f("0 0 12 ? * 2", "0 0 12 * * TUE", "0 0 12 * * MON")
	f("0 0 12 ? * 1,7", "0 0 12 * * MON,SUN", "0 0 12 * * SUN,SAT")
	f("0 12 ? * 2-6/2", "0 12 * * TUE-SAT/2", "0 12 * * MON-FRI/2")
	f("0 9, 17 * * *", "0 9,17 * * *", "0 9 17 * * *")
	f("0 9 ,17 * * *", "0 9,17 * * *", "0 9 17 * * *")
	f("0, 30 9 * * MON", "0,30 9 * * MON", "0 30 9 * * MON")
	f("0 9 * * JAN, MON", "0 9 * * JAN MON")
	f("0 9, 17 * *", "0 9 17 * *")
	f("? ? * * *", "* * * * *")
	f("0 12 * ? *", "0 12 * * *")
	f("0 *-5 * * *", "0 * * * *")
}

func TestExpressionWithOneReadingIsAccepted(t *testing.T) {
	for _, expression := range []string{
		"@daily", "0 9,17 * * *", "0 12 * * * *", "0 0 12 * * 2", "0 0 12 * * ?", "0 0 12 1/1 * ?", "0 0 12 ? * MON-FRI",
		"0 12 ? * *", "0 0 12 ? * 0,6", "0 0 12 ? * 1-7", "0 0 12 ? * */2", "0 9, * * *", "0 9,,17 * * 1,", "0\t9  * * *",
	} {
		assert.Assert(t, read(expression) != nil, expression)
		assert.NilError(t, Ambiguity(expression))
	}
}

func TestRefusalNamesItsCauseInTermsOfCron(t *testing.T) {
	f := func(expression, want string) {
		t.Helper()
		_, err := Parse(expression)
		assert.ErrorContains(t, err, want)
	}
	f("* * *", "needs 5 fields")
	f("0 9 * * * backup now", "but has 7")
	f("61 * * * *", `the minute is "61", but it must be *, or values from 0 to 59`)
	f("0 0 24 * * *", `the hour is "24"`)
	f("0 0 * JULY *", "JAN to DEC")
	f("0 0 * * Wednesday", `the day of week is "Wednesday", but it must be *, or values from 0 to 7 or SUN to SAT`)
	f("*/90 * * * *", "a step must be")
	for _, command := range []string{"/bin/x", "./x -v", "root /bin/x"} {
		f("0 9 * * * "+command, `it takes no command, because a timer pushes its payload; write "0 9 * * *"`)
	}
	f("H/5 * * * *", "H is not supported")
	for _, days := range []string{"L * *", "L-2 * *", "15W * *", "LW * *", "* * MON#2", "* * 5L", "? * 6#3 *"} {
		f("0 0 "+days, "L, W and # are not supported")
	}
	f("0 9 - 17 * * *", `did you mean "0 9-17 * * *"?`)
	f("* /5 * * * *", `did you mean "*/5 * * * *"?`)
	f("0 9 * * MON, WED", `did you mean "0 9 * * MON,WED"?`)
	f("0 9, 12, 17 * * *", `did you mean "0 9,12,17 * * *"?`)
	f("0 18 ? * MON-FRI *", `for every year, write "0 18 * * MON-FRI"`)
	f("0 12 * * ? 2027", `for every year, write "0 12 * * *"`)
	f("0 15 10 ? * 6 *", `for every year, write "0 15 10 * * FRI"`)
	f("@reboot", "exactly @hourly")
	f("@manual", "exactly @hourly")
	f("@every 5s", "not an interval")
	f("TZ=UTC * * * * *", "use timeZone")
	f(strings.Repeat("1,", 600)+"1 * * * *", "longer than 1024 bytes")
}

// leadingComma hides a star from the rule that joins the two day fields, which no plain text can do.
var leadingComma = regexp.MustCompile(`(^|[^\w*?,]),+[*?]`)

func FuzzPlainKeepsTheMeaning(f *testing.F) {
	for _, seed := range []string{"0 12 * * ? *", "0 9, 17 * * *", "0 0 12 ? * 2/2", "0 0 9 , * MON", "0 ?-5/2 * * *", "1 2 3 4 5 6 *"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, expression string) {
		ambiguity := Ambiguity(expression)
		spec, err := Parse(expression)
		if err != nil {
			assert.NilError(t, ambiguity)
			assert.Assert(t, strings.HasPrefix(err.Error(), "cron "))
			return
		}
		plain, err := Parse(Plain(expression))
		assert.NilError(t, err)
		assert.NilError(t, Ambiguity(Plain(expression)))
		if spec.Second == 0 || spec.Minute == 0 || spec.Hour == 0 || leadingComma.MatchString(expression) {
			return // the search for a time that an empty list rules out is slow
		}
		at := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
		for range 5 {
			next := spec.Next(at)
			if next.IsZero() {
				return
			}
			assert.Equal(t, plain.Next(at), next)
			at = next.Add(23 * time.Hour)
		}
	})
}
