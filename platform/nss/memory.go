// This file caches the answers of the name service about users and groups. The cache is in files, so it outlasts a
// restart of a daemon, and serves the agents that are a new process for each check. A result is the account, "absent",
// or "unknown" if the name service did not answer. An account that was found before and is now denied counts as
// unknown for a while, because a directory such as LDAP may only be down.

package nss

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/url"
	"os/exec"
	"slices"
	"time"

	"github.com/haobox/haobox/platform"
)

// Dir has a file for each question that was asked since the boot. Only root can write there.
const Dir = "/run/haobox/accounts"

// These limits are our choice.
const (
	// silencePause is how long a name service that has not answered is left alone.
	silencePause = time.Minute
	// doubtLimit is how long an account that has vanished counts as unknown. getent says "not found" also if it cannot
	// reach the directory, for example while sssd is stopped.
	doubtLimit = time.Hour
	// forever outlasts any boot.
	forever = time.Duration(math.MaxInt64)
)

// Keep says for how long a caller accepts an earlier answer.
type Keep struct {
	// Answer is for an account that was found, and Absence for one that was not.
	Answer, Absence time.Duration
}

// The usual values of Keep. The times are our choice.
var (
	// Fresh always asks. It is for a start, which must agree with what other programs find.
	Fresh = Keep{}
	// Recent is for questions that are repeated while nothing happens.
	Recent = Keep{Answer: 10 * time.Minute, Absence: 30 * time.Second}
	// AsStarted never asks again about an account that was found, because a running server keeps its IDs.
	AsStarted = Keep{Answer: forever, Absence: silencePause}
)

// question identifies what was asked.
type question struct {
	db  Database
	key string
	// sources are those of nsswitch.conf. Other sources may give another answer.
	sources []string
}

func (q question) file() string { return Dir + "/" + string(q.db) + ":" + url.PathEscape(q.key) }

// memory is the content of a file in Dir.
type memory struct {
	Sources []string `json:"sources"`
	// Answer is the last answer that described the account.
	Answer string `json:"answer"`
	// VanishedAt is when the name service first denied it after that, or zero.
	VanishedAt time.Time `json:"vanished_at"`
	// AskedAt is the time of the last question. Absent and Unknown are its result, unless that was Answer.
	AskedAt time.Time `json:"asked_at"`
	Absent  bool      `json:"absent"`
	Unknown string    `json:"unknown"`
}

// holds reports whether the last result is still good enough. The clock may have been set back.
func (m memory) holds(q question, now time.Time, keep Keep) bool {
	age := now.Sub(m.AskedAt).Abs()
	switch {
	case m.AskedAt.IsZero() || !slices.Equal(m.Sources, q.sources):
		return false
	case m.Unknown != "": // A caller that accepts no earlier answer, as with Fresh, does not accept silence either.
		return age < min(keep.Answer, silencePause)
	case m.Absent:
		return age < keep.Absence
	}
	return age < keep.Answer
}

// note records the result of a question.
func (m *memory) note(q question, now time.Time, answer string, err error) {
	m.Sources, m.AskedAt, m.Absent, m.Unknown = q.sources, now, false, ""
	// On a system without getent, such as AIX, only the files can be known.
	absent := errors.Is(err, ErrNotFound) || errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist)
	vanished := absent && m.Answer != ""
	if vanished && m.VanishedAt.IsZero() {
		m.VanishedAt = now
	}
	switch {
	case err == nil:
		m.Answer, m.VanishedAt = answer, time.Time{}
	case vanished && now.Sub(m.VanishedAt).Abs() < doubtLimit:
		m.Unknown = "the name service no longer knows it, so its directory may be down"
	case absent:
		m.Absent = true
	default:
		m.Unknown = err.Error()
	}
}

// recall returns the answer to a question, and calls ask if it has none that is good enough. With an unknown result,
// it returns the last answer together with an error that is marked as platform.NoAnswer.
func recall(ctx context.Context, env platform.Env, q question, keep Keep, ask func() (string, error)) (string, error) {
	var m memory
	text, err := env.FS.ReadFile(q.file())
	if platform.Unknown(err) { // Memory or descriptors have run out, so the file may exist all the same.
		return "", err
	}
	_ = json.Unmarshal(text, &m) // A missing or damaged file leaves m empty, so the name service is asked.
	if keep == AsStarted && m.Answer != "" {
		return m.Answer, nil
	}
	if !m.holds(q, env.Clock.Now(), keep) {
		answer, err := ask()
		if ctx.Err() != nil { // That says nothing about the name service.
			return m.Answer, platform.NoAnswer(ctx.Err())
		}
		m.note(q, env.Clock.Now(), answer, err)
		m.save(env.FS, q)
	}
	switch {
	case m.Unknown != "":
		return m.Answer, platform.NoAnswer(fmt.Errorf("look up %q in %s: %s", q.key, q.db, m.Unknown))
	case m.Absent:
		return "", ErrNotFound
	}
	return m.Answer, nil
}

// save writes the memory to its file. It ignores a failure, as for a user other than root: the next call asks again.
func (m memory) save(files platform.FS, q question) {
	text, err := json.Marshal(m)
	if err == nil && files.MkdirAll(Dir, 0o755) == nil {
		_ = files.WriteFile(q.file(), text, 0o644)
	}
}
