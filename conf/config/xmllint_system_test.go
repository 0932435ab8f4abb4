//go:build linux && system

package config

import (
	"bytes"
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform/testskip"
)

// TestCorpus_XmllintAgrees demands of xmllint with conf/cluster.rng the same
// verdict on the grammar as of Validate, file by file.
func TestCorpus_XmllintAgrees(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "xmllint is a program of this machine, and its verdict does not depend on ours")
	xmllint, err := exec.LookPath("xmllint")
	if err != nil {
		t.Fatalf("xmllint is missing (Debian: libxml2-utils): %v", err)
	}
	files := corpus(t)
	// libxml2 needs twice the time for each further optional attribute that an
	// element has, so the files of the corpus have at most nine.
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, xmllint, append([]string{"--noout", "--relaxng", rngFile}, files...)...)
	cmd.Stderr = &stderr
	_ = cmd.Run() // the status is that of the last file with a fault
	verdicts := map[string]string{}
	for line := range strings.Lines(stderr.String()) {
		line = strings.TrimSpace(line)
		if f, ok := strings.CutSuffix(line, " validates"); ok {
			verdicts[f] = "valid"
		} else if f, ok := strings.CutSuffix(line, " fails to validate"); ok {
			verdicts[f] = "invalid"
		}
	}
	for _, file := range files {
		want := "valid"
		switch kindOf(file) {
		case "bad":
			want = "invalid"
		case "xml":
			want = "" // not even parsed
		}
		if got := verdicts[file]; got != want {
			t.Errorf("%s: xmllint says %q, we say %q", file, got, want)
		}
	}
	if t.Failed() {
		t.Log(stderr.String())
	}
}
