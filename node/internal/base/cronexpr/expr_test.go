package cronexpr_test

import (
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/cronexpr"
)

// Each expression gives these times from Friday, 1 January 2027. The year 2027 and a time of 00:00
// are left out.
func TestExpr_Next(t *testing.T) {
	for text, want := range map[string]string{
		"0 0 * * 7":                    "01-03 01-10",
		"0 0 * * 5-7":                  "01-01 01-02 01-03 01-08",
		"0 0 * * 7-1":                  "01-03 01-04 01-10",
		"0 0 * * 7-7":                  "01-03 01-10",
		"0 0 * * 7/3":                  "01-02 01-03 01-06",
		"0 0 * * 0-7":                  "01-01 01-02 01-03 01-04",
		"0 0 * * 1-7/2":                "01-01 01-03 01-04 01-06",
		"0 0 * * SAT-SUN":              "01-02 01-03 01-09",
		"0 0 * * FRI-TUE/2":            "01-01 01-03 01-05 01-08",
		"0 0 * July tues,Thursday":     "07-01 07-06",
		"0 22-2 * * *":                 "01-01 01-01T01:00 01-01T02:00 01-01T22:00 01-01T23:00",
		"0 21-4/2 * * *":               "01-01T01:00 01-01T03:00 01-01T21:00 01-01T23:00",
		"50-10/7 0 * * *":              "01-01T00:04 01-01T00:50 01-01T00:57",
		"0 0 1 NOV-MAR/2 *":            "01-01 03-01 11-01",
		"0 0 30-1 * *":                 "01-01 01-30 01-31 02-01 03-01",
		"0 0 L 2 *":                    "02-28 2028-02-29",
		"0 0 15,l * *":                 "01-15 01-31 02-15 02-28",
		"0 0 L-3 * *":                  "01-28 02-25",
		"0 0 L-30 * *":                 "01-01 03-01 05-01",
		"0 0 LW 1-3,7 *":               "01-29 02-26 03-31 07-30",
		"0 0 L-1W * *":                 "01-29 02-26 03-30",
		"0 0 3W * *":                   "01-04 02-03 03-03 04-02",
		"0 0 1W 5,8 *":                 "05-03 08-02",
		"0 0 31W * *":                  "01-29 03-31 05-31",
		"0 0 * * 5L":                   "01-29 02-26 03-26 04-30",
		"0 0 0 * * 7L":                 "01-31 02-28",
		"0 0 0 ? * WEDL":               "01-27 02-24 03-31",
		"0 0 * * MON#2,4#1":            "01-07 01-11 02-04 02-08",
		"0 0 * 2 MON#5":                "2044-02-29 2072-02-29 2112-02-29",
		"0 0 L * MON#1":                "01-04 01-31",
		"0 0 */2 * MON":                "01-01 01-03 01-04 01-05 01-07",
		"*/60 */24 * * *":              "01-01 01-02",
		"0 15 10 ? * MON-FRI *":        "01-01T10:15 01-04T10:15",
		"0 0 0 ? * 1-7":                "01-01 01-02 01-03",
		"\ufeff 0\t2\u00a0*  * * \r\n": "01-01T02:00 01-02T02:00",
		"@Weekly":                      "01-03 01-10",
	} {
		e, err := cronexpr.Parse(text)
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		var got []string
		at := time.Date(2027, 1, 1, 0, 0, 0, -1, time.UTC)
		for range strings.Fields(want) {
			at = e.Next(at)
			got = append(got, strings.NewReplacer("2027-", "", "T00:00", "").Replace(at.Format("2006-01-02T15:04")))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %v, want %s", text, got, want)
		}
	}
}

func TestParse_Interval(t *testing.T) {
	for text, hours := range map[string]float64{"1d": 24, "1.5d": 36, "2w": 336, "1w1d1h": 193, "1h 30m": 1.5, "90m0µs": 1.5} {
		if e, err := cronexpr.Parse("@every " + text); err != nil || e.Interval.Hours() != hours {
			t.Errorf("%q: got %+v, %v, want %v hours", text, e, err, hours)
		}
	}
}

// The error of a refused expression names the cause.
func TestParse_Refused(t *testing.T) {
	for cause, texts := range map[string][]string{
		`use "0 2 * * ?"`:        {"0 2 * * ? *"},
		"AWS counts Sunday as 1": {"0 2 ? * 2-6 *", "15 10 ? * 6L 2027"},
		"AWS":                    {"0 18 ? * MON-FRI *", "0/5 8 1 * ? */2", "0 2 ? * * *", "cron(0 2 * * ? *)", "rate(5 minutes)"},
		"Quartz":                 {"0 15 10 ? * 6L", "0 15 10 ? * 6#3", "0 0 0 ? * 7", "0 0 0 ? * 2 *", "0 0 22-2 ? * 2"},
		"year":                   {"0 2 * * * 2027", "0 0 2 * * ? 2027-2030"},
		"Jenkins":                {"H * * * *", "H/15 * * * *", "0 H(0-7) * * *"},
		"random":                 {"0~30 * * * *", "~ * * * *"},
		"systemd":                {"*-*-* 02:00:00", "Mon..Fri 09:00", "OnCalendar=daily", "*:0/15", "0 9 * * Mon..Fri"},
		`"@daily"`:               {"daily"},
		"command":                {"0 2 * * * /bin/backup -v", "0 2 * * * root backup", "0 2 * * * # nightly", "@daily backup"},
		"time zone":              {"CRON_TZ=UTC 0 2 * * *", "0 2 * * * Europe/Berlin"},
		"space":                  {"0 9, 17 * * *", "0 9 ,17 * * *", "0 9 - 17 * * *", "* /5 * * * *", "0 9 1 * 1, 5", "0 9, 17 * *"},
		`"@every 90m"`:           {"*/90 * * * *", "0 0/90 * * * ?"},
		"exceeds":                {"*/61 * * * * *", "0 */36 * * *", "0 0 */45 * *", "0 0 1 */18 *", "0 0 * * */14"},
		"step must be":           {"*/0 * * * *", "*/1.5 * * * *", "*/5/2 * * * *", "*/5m * * * *"},
		"months differ":          {"0 0 28-3/2 * *"},
		"out of range":           {"60 * * * *", "0 24 * * *", "0 0 0 * *", "0 0 * 0 *", "0 0 * * 8", "0 9-24 * * *"},
		"not a value":            {"*-5 * * * *", "1-2-3 * * * *", "O 2 * * *", "0 L * * *", "0 0 * MON *", "0 0 * * MO"},
		"missing":                {"/5 * * * *", "0 0 * * 1-"},
		"no date":                {"0 0 30 2 *", "0 0 31 4,6 *", "0 0 L-29 2 *", "0 0 31W 2 *"},
		"L-30":                   {"0 0 L-31 * *", "0 0 W * *", "0 0 1-5W * *", "0 0 L/2 * *", "0 0 0W * *"},
		"FRIL":                   {"0 0 * * L", "0 0 * * MON#6", "0 0 * * MON#0", "0 0 * * 1-5#2", "0 0 * * L5"},
		"U+2013":                 {"0 9–17 * * *"},
		"U+200B":                 {"0\u200b 9 * * *"},
		"quotes":                 {`"0 2 * * *"`},
		"comment":                {"#0 2 * * *"},
		"empty":                  {" ", ", * * * *"},
		"expected 5 fields":      {"0 2 * *", "* * * * * * *", "0 2 * * *\n0 3 * * *"},
		"startup":                {"@reboot"},
		"duration":               {"@every", "@every 5", "@every 1M", "@every 1mo", "@every 1 5m", "@every 1h1d", "@every 1d-1h", "@every 40000w"},
	} {
		for _, text := range texts {
			if _, err := cronexpr.Parse(text); err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("%q: got %v, want an error with %s", text, err, cause)
			}
		}
	}
}

// Only an expression with a second plausible meaning gets a warning.
func TestParse_Warnings(t *testing.T) {
	for text, want := range map[string]string{
		"0 0 9 ? * 2-6": "Quartz", "0 0 */2 * MON": "Vixie", "? 2 * * *": "every minute", "0 9,17, * * *": "empty item",
		"0 0 9 ? * MON": "", "0 0 9 * * 2-6": "", "0 0 9 ? * 0,6": "", "0 0 1-31/2 * MON": "", "0 2 * * ?": "",
	} {
		e, err := cronexpr.Parse(text)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if got := strings.Join(e.Warnings, "; "); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got warnings %q, want %q", text, got, want)
		}
	}
}
