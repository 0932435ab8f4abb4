package util_test

import (
	"errors"
	"io"
	"testing"

	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestPrompter_AnswersFromAFile(t *testing.T) {
	t.Parallel()
	for name, file := range platformtest.Saved("grün #1\n two\n") {
		var p prompt.Prompter
		env := platformtest.NewEnv(t).WithStdin(file)
		for _, want := range []string{"grün #1", " two", ""} {
			got, err := p.Secret(t.Context(), env, "password")
			if got != want || errors.Is(err, prompt.ErrNoAnswer) != (want == "") {
				t.Errorf("%s: got %q and %v, want %q", name, got, err, want)
			}
		}
	}
}

// The input stays open, as that of "ssh HOST COMMAND" does.
func TestPrompter_ShortAnswer(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe()
	defer w.Close()
	go io.WriteString(w, "y\n")
	env := platformtest.NewEnv(t).Env
	env.Stdin = r
	if got, err := new(prompt.Prompter).Line(t.Context(), env, "Go on? "); got != "y" {
		t.Errorf("got %q and %v", got, err)
	}
}
