//go:build linux

package sysaccount

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/console/luci"
	"github.com/haobox/haobox/internal/console/shadow"
	"github.com/haobox/haobox/platform/nss"
)

// entry returns the fields of a user in a database of NSS, or nil. A directory may find "ANN" for ann, and getent
// takes "0" for root; only the real name counts, or a lock in luci would not.
func (s System) entry(ctx context.Context, database nss.Database, user string) (nss.Entry, error) {
	e, err := nss.Ask(ctx, s.Env.Runner, database, user, passwordLimit)
	foundByAlias := err == nil && e.Name() != user
	if errors.Is(err, nss.ErrNotFound) || foundByAlias {
		return nil, nil
	}
	return e, err
}

// lookUp describes an account. With rules, it also asks whether the account may log in now.
func (s System) lookUp(ctx context.Context, user string, rules bool) (none luci.Account, err error) {
	passwd, err := s.entry(ctx, nss.Passwd, user)
	if passwd == nil {
		return none, err
	}
	local, err := s.entry(ctx, nss.Shadow, user)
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
	groups, err := nss.AskGroupNames(ctx, s.Env.Runner, user, passwordLimit)
	if err != nil {
		return none, err
	}
	// The hash has a salt, which stays here. So the stamp does not help to guess the password.
	stamp := fmt.Sprintf("%x", sha256.Sum256([]byte(passwd[2]+":"+hash)))
	return luci.Account{Open: true, Groups: groups, Stamp: stamp}, nil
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
