package util_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/passphrase"
)

// typing returns a person who types some answers, and then ends the input.
func typing(answers ...string) passphrase.Source {
	return passphrase.Source{Typed: true, Ask: func(string) (string, error) {
		if len(answers) == 0 {
			return "", io.EOF
		}
		answer := answers[0]
		answers = answers[1:]
		return answer, nil
	}}
}

func TestPassphrase_New(t *testing.T) {
	t.Parallel()
	for want, source := range map[string]passphrase.Source{
		"--no-encryption": typing(),
		"at least 8":      typing("short", "short"),
		"differ":          typing("long enough", "long enoug"),
		"either":          {None: true, File: "/f"},
	} {
		if got, err := source.New(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}

func TestPassphrase_Decrypt(t *testing.T) {
	t.Parallel()
	const backup, phrase = "the cluster's key", "long enough"
	file, err := passphrase.Passphrase(phrase).Encrypt([]byte(backup))
	if err != nil || bytes.Contains(file, []byte(backup)) {
		t.Fatalf("the file is %q: %v", file, err)
	}
	for name, tc := range map[string]struct {
		file   []byte
		source passphrase.Source
		want   error
	}{
		"encrypted":          {file, typing(phrase), nil},
		"not encrypted":      {[]byte(backup), typing(), nil},
		"no passphrase":      {file, typing(), io.EOF},
		"another passphrase": {file, typing(phrase + "!"), passphrase.ErrWrong},
		"its end is missing": {file[:len(file)-1], typing(phrase), passphrase.ErrWrong},
		"only its beginning": {file[:40], typing(phrase), passphrase.ErrWrong},
	} {
		r, err := tc.source.Decrypt(bytes.NewReader(tc.file), 1<<10)
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		} else if err == nil {
			if got, _ := io.ReadAll(r); string(got) != backup {
				t.Errorf("%s: got %q", name, got)
			}
		}
	}
}
