package smapictl

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/argv"
	"github.com/haobox/haobox/platform/sizelimit"
)

// passwordScriptLimit bounds --password-script: the fence agents' limit.
const passwordScriptLimit = 10 * time.Second

// password finds the password where the options say.
func (t *tool) password(c *cli.Context) (smapi.Secret, error) {
	given := 0
	for _, o := range []string{"password", "password-file", "password-script"} {
		if c.IsSet(o) {
			given++
		}
	}
	if given > 1 {
		return "", errors.New("use only one of --password, --password-file and --password-script")
	}
	switch {
	case c.IsSet("password"):
		argv.Hide(c.String("password"))
		fmt.Fprintln(t.env.Stderr,
			"smapictl: warning: every user of this machine can read a password on the command line; "+
				"use --password-file")
		return smapi.Secret(c.String("password")), nil
	case c.IsSet("password-file"):
		return t.passwordFile(c.String("password-file"))
	case c.IsSet("password-script"):
		return t.passwordScript(c.Context, c.String("password-script"))
	}
	return smapi.Secret(t.env.Getenv(passwordVariable)), nil
}

func (t *tool) passwordFile(name string) (smapi.Secret, error) {
	f, err := t.env.FS.Open(name)
	if err != nil {
		return "", fmt.Errorf("--password-file: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	exposed := err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0
	if exposed {
		fmt.Fprintf(t.env.Stderr, "smapictl: warning: others can read %s; run 'chmod 600 %s'\n", name, name)
	}
	text, err := sizelimit.Password.ReadFile(f, name)
	if err != nil {
		return "", fmt.Errorf("--password-file: %w", err)
	}
	if s := platform.FirstLine(text); s != "" {
		return smapi.Secret(s), nil
	}
	return "", fmt.Errorf("--password-file: the first line of %s is empty", name)
}

func (t *tool) passwordScript(ctx context.Context, script string) (smapi.Secret, error) {
	out := platform.Head{Limit: sizelimit.Password.Max()}
	res, err := t.env.Runner.Run(ctx, platform.Cmd{
		Path: "/bin/sh", Args: []string{"sh", "-c", script}, Stdout: &out, Stderr: t.env.Stderr,
		Env: t.env.Environ(), Limit: passwordScriptLimit,
	})
	switch {
	case err != nil:
		return "", fmt.Errorf("--password-script: %w", err)
	case out.Dropped() && !strings.Contains(out.String(), "\n"): // Only the first line counts.
		return "", fmt.Errorf("--password-script: its output is %w", sizelimit.Password.Err())
	case res.TimedOut:
		return "", fmt.Errorf("--password-script: no answer within %v", phrase.Duration(passwordScriptLimit))
	case !res.OK():
		return "", fmt.Errorf("--password-script: it exited with status %d", res.ExitCode)
	}
	if s := platform.FirstLine([]byte(out.String())); s != "" {
		return smapi.Secret(s), nil
	}
	return "", errors.New("--password-script: it printed no password")
}
