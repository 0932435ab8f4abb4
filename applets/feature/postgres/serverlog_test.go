package postgres

import "testing"

func TestLogCause(t *testing.T) {
	t.Parallel()
	const start = "LOG:  PostgreSQL 15.1 on s390x, compiled by gcc startet\n"
	const csv = "2027-01-02 03:04:05 UTC,,,7,,a,1,,,,0,"
	for name, c := range map[string]struct{ format, text, want string }{
		"an earlier run": {"stderr", "PANIC:  old\n" + start, ""},
		"German": {"stderr", start + "[7] LOG:  Serverprozess (PID 8) wurde von Signal 9 beendet\nLOG:  Ende\n",
			"Serverprozess (PID 8) wurde von Signal 9 beendet"},
		"csvlog from the middle of a field": {"csvlog", "x\",,\n" + csv + "FATAL,XX000,\"a,\n\"\"b\"\"\",\"c\",\n",
			`FATAL: a, "b"; c`},
		"jsonlog": {"jsonlog", `x"}` + "\n" + `{"error_severity":"PANIC","message":"a"}`, "PANIC: a"},
		"empty":   {"csvlog", "", ""},
	} {
		if got := (logExcerpt{messages: parseLog(c.format, c.text)}).cause("FATAL:"); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func FuzzParseLog(f *testing.F) {
	f.Add("2027-01-02 ,\"\nFATAL: {}")
	f.Fuzz(func(_ *testing.T, text string) {
		for _, format := range []string{"stderr", "csvlog", "jsonlog"} {
			logExcerpt{messages: parseLog(format, text)}.cause("FATAL:")
		}
	})
}
