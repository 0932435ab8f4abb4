package config

import (
	"strings"
	"testing"
)

func TestCommands_InAttributes(t *testing.T) {
	t.Parallel()
	for _, tt := range [][4]string{
		{"postgres", "settings", "a=1 archive_command='A=''HUSH'' B=HUSH push %p' b=2",
			"a=1 archive_command='***' b=2"},
		{"postgres", "settings", "archive_command=/bin/true x.conninfo='HUSH HUSH' restore_command='get HUSH'",
			"archive_command=/bin/true x.conninfo='***' restore_command='***'"},
		{"postgres", "settings", "Archive_Command='A='HUSH' push", "Archive_Command=***"},
		{"postgres", "settings", "archive_command=push HUSH", "archive_command=***"},
		{"postgres", "settings", "archive_command='push\nHUSH'", "archive_command='***'"},
		{"postgres", "settings", "app.password='HU''SH' log_connections=on", "app.password='***' log_connections=on"},
		{"postgres", "clone_command", "fetch HUSH", "***"},
		{"postgres-8", "postmaster_options", `-c archive_command="push HUSH" -i`, `-c archive_command="***" -i`},
		{"ocf", "connect_string", "mon/HUSH@db", "***"},
		{"vm", "status_program", "/bin/check", "/bin/check"},
		{"fencedevice", "passwd_script", "vault HUSH", "***"},
		{"heuristic", "program", "/bin/check HUSH", "/bin/check ***"},
		{"heuristic", "program", "A=HUSH check", "***"},
		{"heuristic", "program", "tcp:gw:22", "tcp:gw:22"},
	} {
		if got := RedactValue(tt[0], tt[1], tt[2]); got != tt[3] {
			t.Errorf("%s=%q became %q, want %q", tt[1], tt[2], got, tt[3])
		}
	}
	const command = "archive_command='cp %p /archive'"
	if got := EditableValue("postgres", "settings", command); got != command {
		t.Errorf("a form would have %q", got)
	}
}

func TestCommands_InLogs(t *testing.T) {
	t.Parallel()
	r := NewRedactor()
	r.LearnValue("postgres", "settings", "archive_command='A=''HUSH-1'' push HUSH-2 %p node-one'")
	r.LearnValue("heuristic", "program", "mysql -pword HUSH-3")
	for _, line := range []string{
		"sh -c A='HUSH-1' push HUSH-2 pg_wal/01 node-one", "+ A='HUSH-1'", "Heuristic: 'mysql -p*** HUSH-3' UP",
		"DETAIL:  The failed archive command was: other HUSH",
		`parameter "restore_command" changed to "get "HUSH" %f"`, `recovery_end_command "end HUSH": exit code 1`,
		`COMMAND=haobox postgres set db 'archive_command=A='\''HUSH'\'' B=HUSH push'`,
	} {
		if got := r.Text(line); strings.Contains(got, "HUSH") {
			t.Errorf("%q became %q", line, got)
		}
	}
	const harmless = `archive_command fails on node-one; run the command "x y"; a_cmd=&apos;***&apos; b=1`
	if got := r.Text(harmless); got != harmless {
		t.Errorf("a line without a command became %q", got)
	}
}

func FuzzCommands(f *testing.F) {
	f.Add(`a_cmd='' dsn="" b_cmd=x c_cmd='a''b`)
	f.Fuzz(func(_ *testing.T, value string) {
		r := NewRedactor()
		r.LearnValue("postgres", "settings", value)
		r.Value("postgres", "settings", value)
	})
}
