package postgres

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestFIPS(t *testing.T) {
	if !platformtest.InFIPSMode(t) {
		return
	}
	statements, err := LoginSQL("short")
	_, verifier, _ := strings.Cut(statements, "PASSWORD '")
	verifier, _, _ = strings.Cut(verifier, "'")
	if err != nil || !verifies(verifier, "short") {
		t.Errorf("the verifier %q is not that of the password: %v", verifier, err)
	}
	if verifies("SCRAM-SHA-256$4096:c2FsdA==$AA==:AA==", "short") {
		t.Error("a verifier with a salt of four bytes fits")
	}
}
