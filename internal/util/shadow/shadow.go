// Package shadow checks passwords and accounts of /etc/shadow for ricci and luci, the management agent and the web
// console. It asks unix_chkpwd, the program with which PAM reads that file, and so knows all its hashes. It needs
// root.
package shadow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// MaxPassword is PAM_MAX_RESP_SIZE, in bytes.
	MaxPassword = 512
	// limit bounds one question. Our choice: yescrypt takes a quarter of a second.
	limit  = 20 * time.Second
	helper = "unix_chkpwd"
)

// These exit statuses of the helper are the codes of <security/_pam_types.h>.
const (
	wrongPassword   = 7  // PAM_AUTH_ERR
	mustChange      = 12 // PAM_NEW_AUTHTOK_REQD
	accountExpired  = 13 // PAM_ACCT_EXPIRED
	passwordExpired = 27 // PAM_AUTHTOK_EXPIRED
	// tooYoung (PAM_AUTHTOK_ERR) says that the password may not be changed yet. It is good for a login.
	tooYoung = 20
)

// These are the modes of the helper.
const (
	checkPassword = "nonull" // It checks the password, and does not let an account without one pass.
	checkExpiry   = "chkexpiry"
)

// ErrNoEntry means that the helper has no verdict, mostly because there is no such user.
var ErrNoEntry = errors.New("no entry in /etc/shadow")

// Password reports whether the password is right. It does not check whether the account has expired, so a login must
// call Open too. An error means that the answer is unknown.
func Password(ctx context.Context, runner platform.Runner, user, password string) (bool, error) {
	if password == "" {
		return false, nil
	}
	// The helper would check only the beginning of such a password.
	if len(password) > MaxPassword || strings.ContainsRune(password, 0) {
		return false, nil
	}
	return ask(ctx, runner, user, checkPassword, password)
}

// Open reports whether neither the account nor its password has expired.
func Open(ctx context.Context, runner platform.Runner, user string) (bool, error) {
	return ask(ctx, runner, user, checkExpiry, "")
}

// ask runs the helper in one of its modes, and returns its verdict. The helper reads the password up to a NUL.
func ask(ctx context.Context, runner platform.Runner, user, mode, password string) (bool, error) {
	res, err := runner.Run(ctx, platform.Cmd{Path: helper, Args: []string{helper, user, mode},
		Stdin: strings.NewReader(password + "\x00"), Limit: limit})
	switch {
	case err != nil:
		return false, fmt.Errorf("run %s, which belongs to PAM: %w", helper, err)
	case res.TimedOut:
		return false, fmt.Errorf("%s did not answer within %v", helper, phrase.Duration(limit))
	case res.Signal != 0:
		return false, fmt.Errorf("%s was killed by signal %d", helper, res.Signal)
	case res.ExitCode == 0, res.ExitCode == tooYoung && mode == checkExpiry:
		return true, nil
	case slices.Contains([]int{wrongPassword, mustChange, accountExpired, passwordExpired}, res.ExitCode):
		return false, nil
	}
	return false, fmt.Errorf("%s exited with status %d: user %s has %w", helper, res.ExitCode, user, ErrNoEntry)
}
