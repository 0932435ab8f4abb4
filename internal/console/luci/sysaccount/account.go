//go:build linux

package sysaccount

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/console/luci"
	"github.com/haobox/haobox/internal/console/shadow"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// notFound is getent's exit status for a name that it does not know.
const notFound = 2

// run returns the output and the exit status of a program that has ended by itself.
func (s System) run(ctx context.Context, args ...string) (string, int, error) {
	var out strings.Builder
	cmd := platform.Cmd{Path: args[0], Args: args, Stdout: &out, Limit: passwordLimit}
	res, err := s.Env.Runner.Run(ctx, cmd)
	switch {
	case err != nil:
		return "", 0, fmt.Errorf("run %s: %w", args[0], err)
	case res.TimedOut:
		return "", 0, fmt.Errorf("%s did not answer within %v", args[0], phrase.Duration(passwordLimit))
	case res.Signal != 0:
		return "", 0, fmt.Errorf("%s was ended by signal %d", args[0], res.Signal)
	}
	return out.String(), res.ExitCode, nil
}

// entry returns the fields of a user in a database of NSS, or nil. A static program would see only the files.
// A directory may find "ANN" for ann, and getent takes "0" for root; only the real name counts, or a lock in luci
// would not.
func (s System) entry(ctx context.Context, database, user string) ([]string, error) {
	out, status, err := s.run(ctx, "getent", database, user)
	fields := strings.Split(out, ":")
	switch {
	case err != nil || status == notFound:
		return nil, err
	case status != 0 || len(fields) < 3:
		return nil, fmt.Errorf("getent %s has failed with status %d", database, status)
	case fields[0] != user:
		return nil, nil
	}
	return fields, nil
}

// lookUp describes an account. With rules, it also asks whether the account may log in now.
func (s System) lookUp(ctx context.Context, user string, rules bool) (none luci.Account, err error) {
	passwd, err := s.entry(ctx, "passwd", user)
	if passwd == nil {
		return none, err
	}
	local, err := s.entry(ctx, "shadow", user)
	if err != nil {
		return none, err
	}
	hash := passwd[1]
	if hash == "x" && local != nil {
		hash = local[1]
	}
	if hash == "" { // With nullok, which Debian and RHEL set, PAM would take any password.
		return none, nil
	}
	if rules { // before id, because sssd now fetches the groups again
		if open, err := s.mayLogIn(ctx, user, local != nil); !open {
			return none, err
		}
	}
	out, status, err := s.run(ctx, "id", "-Gnz", user)
	if err != nil {
		return none, err
	}
	if out == "" { // Its status is 1 also if a group has no name.
		return none, fmt.Errorf("id has failed with status %d", status)
	}
	groups := strings.Split(strings.TrimSuffix(out, "\x00"), "\x00")
	slices.Sort(groups)
	// The hash has a salt, which stays here. So the stamp does not help to guess the password.
	stamp := fmt.Sprintf("%x", sha256.Sum256([]byte(passwd[2]+":"+hash)))
	return luci.Account{Open: true, Groups: slices.Compact(groups), Stamp: stamp}, nil
}

func (s System) mayLogIn(ctx context.Context, user string, local bool) (bool, error) {
	switch pam := s.hasService(pamService); {
	case pam && s.hasService(pamAccountService):
		return s.pam(ctx, pamAccountService, user, "none")
	case pam && !local:
		return false, fmt.Errorf("%s%s is missing; run luci --setup-pam", pamDir, pamAccountService)
	}
	return verdict(shadow.Open(ctx, s.Env.Runner, user))
}

// verdict refuses a user whom /etc/shadow does not have, like any other: anybody can type a name.
func verdict(ok bool, err error) (bool, error) {
	if errors.Is(err, shadow.ErrNoEntry) {
		return false, nil
	}
	return ok, err
}
