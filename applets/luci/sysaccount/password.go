//go:build linux

// Package sysaccount checks the passwords and accounts of the system for luci: with PAM, NSS or /etc/shadow.
// Only root can do that, so luci asks a process that systemd starts for it.
package sysaccount

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/internal/util/shadow"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// passwordSocket is haobox-luci-password.socket. Only root can check the passwords of
	// other accounts, so systemd starts "luci --check-password" for each connection.
	passwordSocket = "/run/haobox-luci-password.sock"
	// passwordLimit bounds each wait for an answer of the system.
	passwordLimit = 20 * time.Second
)

// question is sent on passwordSocket as JSON. The answer is a luci.Account. About a password it has only Open.
type question struct {
	About    string `json:"about"`
	User     string `json:"user"`
	Password string `json:"password"`
}

// These say what a question is about. The rules are those of PAM for whether an account may log in now.
const (
	aboutPassword = "password"
	aboutAccount  = "account"
	aboutRules    = "account and rules"
)

// System answers questions about the accounts of this machine.
type System struct{ Env platform.Env }

// Password reports whether the password is right and the account may log in. An error means that this is unknown.
func (s System) Password(ctx context.Context, user, password string) (bool, error) {
	a, err := s.answer(ctx, question{aboutPassword, user, password})
	return a.Open, err
}

// Account describes an account. With rules, it also asks PAM whether the account may log in now.
func (s System) Account(ctx context.Context, user string, rules bool) (luci.Account, error) {
	if rules {
		return s.answer(ctx, question{About: aboutRules, User: user})
	}
	return s.answer(ctx, question{About: aboutAccount, User: user})
}

// answer lets root check a question itself. Anybody else has to ask the process behind passwordSocket. For a question
// that is not valid, the answer is an account that is not open, as for an unknown user.
func (s System) answer(ctx context.Context, q question) (luci.Account, error) {
	if os.Geteuid() == 0 {
		return s.check(ctx, q)
	}
	return s.ask(q)
}

// ask has the process behind passwordSocket answer a question.
func (s System) ask(q question) (a luci.Account, err error) {
	if !q.valid() {
		return a, nil
	}
	conn, err := net.DialTimeout("unix", s.Env.FS.Path(passwordSocket), passwordLimit)
	if err != nil {
		return a, fmt.Errorf("%w; start haobox-luci-password.socket, or use luci --set-password", err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(s.Env.Clock.Now().Add(passwordLimit))
	err = json.NewEncoder(conn).Encode(q)
	if err == nil {
		err = json.NewDecoder(conn).Decode(&a)
	}
	if err != nil {
		return luci.Account{}, fmt.Errorf("ask haobox-luci-password@.service: %w; see its log", err)
	}
	return a, nil
}

// valid reports whether a question can be passed on to the system's programs.
func (q question) valid() bool {
	if q.User == "" || q.User[0] == '-' { // The name must not look like an option.
		return false
	}
	hasPassword, needsPassword := q.Password != "", q.About == aboutPassword
	if hasPassword != needsPassword {
		return false
	}
	if len(q.Password) > shadow.MaxPassword {
		return false
	}
	// A program in C would read only the part before a NUL.
	return !strings.ContainsRune(q.User, 0) && !strings.ContainsRune(q.Password, 0)
}

// check answers a question. It needs root.
func (s System) check(ctx context.Context, q question) (a luci.Account, err error) {
	if !q.valid() {
		return a, nil
	}
	if q.About != aboutPassword {
		return s.lookUp(ctx, q.User, q.About == aboutRules)
	}
	a.Open, err = s.checkPassword(ctx, q.User, q.Password)
	return a, err
}

// checkPassword reports whether the password is right and the account may log in. Where PAM has the service luci,
// only that decides: /etc/shadow in its place would skip the site's rules.
func (s System) checkPassword(ctx context.Context, user, password string) (right bool, err error) {
	const mayAskShadow = true // mayLogIn uses /etc/shadow if PAM has no service to check the account with.
	if !s.hasService(pamService) {
		// verdict treats an unknown user as a wrong password, and not as an error.
		right, err = verdict(shadow.Password(ctx, s.Env.Runner, user, password))
		if !right {
			return false, err
		}
		return s.mayLogIn(ctx, user, mayAskShadow)
	}
	right, err = s.pam(ctx, pamService, user, password)
	if !right || !s.hasService(pamAccountService) {
		return right, err
	}
	// luci later checks each login again without a password, through pamAccountService. If that refuses the user, the
	// login would end at its first check, so report the mistake in PAM's setup now.
	right, err = s.mayLogIn(ctx, user, mayAskShadow)
	if !right && err == nil {
		err = fmt.Errorf("PAM lets %s use the service %s, but not %s; allow both", user, pamService, pamAccountService)
	}
	return right, err
}

// AnswerQuestion is "luci --check-password": it reads one question from standard input, and prints the answer.
func AnswerQuestion(ctx context.Context, env platform.Env) error {
	var q question
	if err := json.NewDecoder(sizelimit.Password.Reader(env.Stdin)).Decode(&q); err != nil {
		return fmt.Errorf("read the question: %w", err)
	}
	a, err := System{env}.check(ctx, q)
	if err != nil {
		return err
	}
	return json.NewEncoder(env.Stdout).Encode(a)
}
