//go:build linux

package sysaccount

import (
	"strings"
	"testing"
)

// FuzzPasswordSocket sends anything to the process that systemd starts for a connection.
func FuzzPasswordSocket(f *testing.F) {
	f.Add(`{"user":"ann","password":"wrong"}`)
	f.Add(`{"user":"a\u0000","password":""}[`)
	f.Fuzz(func(t *testing.T, data string) {
		env := withPAM(t)
		_ = AnswerQuestion(t.Context(), env.WithStdin(data))
		if strings.Contains(env.Stdout.String(), "true") && !strings.Contains(data, "right") &&
			!strings.Contains(data, `\u`) {
			t.Errorf("the answer is %s", env.Stdout)
		}
	})
}
