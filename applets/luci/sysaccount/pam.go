//go:build linux

// This file checks system accounts through PAM, and writes luci's files in /etc/pam.d.

package sysaccount

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/tempfile"
)

const (
	pamDir = "/etc/pam.d/"
	// pamService checks a password and the account, under the same name as in RHEL 6's luci.
	pamService = "luci"
	// pamAccountService checks only the account, with the rules of pamService.
	pamAccountService = "luci-account"
	// maxSASLField is the longest name or password that saslauthd reads, in bytes.
	maxSASLField = 256
	// saslPoll is the time between two looks for saslauthd's socket.
	saslPoll = 5 * time.Millisecond
)

// hasService reports whether PAM has a service. If the file cannot be examined, it counts as present, so that an
// error never bypasses PAM.
func (s System) hasService(name string) bool {
	_, err := s.Env.FS.Lstat(pamDir + name)
	return !errors.Is(err, fs.ErrNotExist)
}

// pam reports whether the stacks auth and account of a service accept a user. An error means that it could not find
// out. A static program cannot load PAM's modules, so it starts a saslauthd of its own, in a folder that only root can
// enter.
func (s System) pam(ctx context.Context, service, user, password string) (bool, error) {
	if len(user) > maxSASLField || len(password) > maxSASLField {
		return false, nil
	}
	dir, remove, err := tempfile.Folder()
	if err != nil {
		return false, fmt.Errorf("make a directory for saslauthd: %w", err)
	}
	defer remove()
	ctx, stop := context.WithTimeout(ctx, passwordLimit)
	defer stop()
	// saslauthd puts its socket "mux" into the folder of -m. -n 1 starts one worker, and -d keeps it in the
	// foreground.
	p, err := s.Env.Runner.Start(ctx,
		platform.Cmd{Path: "saslauthd", Args: []string{"saslauthd", "-a", "pam", "-m", dir, "-n", "1", "-d"}})
	if err != nil {
		return false, fmt.Errorf("%w; %s", err, installSASL)
	}
	// If saslauthd exits, ctx ends, and with it each wait below. On return, saslauthd is stopped and waited for.
	ended := make(chan struct{})
	go func() { _, _ = p.Wait(); stop(); close(ended) }()
	defer func() { stop(); <-ended }()
	conn, err := net.Dial("unix", dir+"/mux")
	for ; err != nil; conn, err = net.Dial("unix", dir+"/mux") {
		if s.Env.Clock.Sleep(ctx, saslPoll) != nil {
			return false, fmt.Errorf("saslauthd has ended, or did not start within %v; see its log",
				phrase.Duration(passwordLimit))
		}
	}
	defer conn.Close()
	context.AfterFunc(ctx, func() { conn.Close() })
	const noRealm = ""
	right, err := askSASL(conn, user, password, service, noRealm)
	if err != nil {
		return false, fmt.Errorf("saslauthd has ended, or PAM did not answer within %v: %w",
			phrase.Duration(passwordLimit), err)
	}
	return right, nil
}

const installSASL = "install saslauthd: the package is cyrus-sasl on RHEL, cyrus-sasl-saslauthd on SLES, " +
	"sasl2-bin on Debian"

// askSASL sends name, password, service and realm. Each text, also the answer, has its length in two bytes before it.
func askSASL(conn io.ReadWriter, fields ...string) (bool, error) {
	var request []byte
	for _, f := range fields {
		request = append(binary.BigEndian.AppendUint16(request, uint16(len(f))), f...)
	}
	if _, err := conn.Write(request); err != nil {
		return false, err
	}
	var answer [4]byte // Two bytes of length, and then "OK" or "NO". The rest does not matter.
	_, err := io.ReadFull(conn, answer[:])
	return err == nil && string(answer[2:]) == "OK", err
}

// SetupPAM writes luci's files in /etc/pam.d unless they exist. No package brings them, because each distribution
// has other names for its common stacks.
func SetupPAM(ctx context.Context, env platform.Env) error {
	s := System{env}
	if _, err := env.Runner.Run(ctx,
		platform.Cmd{Path: "saslauthd", Args: []string{"saslauthd", "-v"}, Limit: passwordLimit}); err != nil {
		return fmt.Errorf("%w; %s", err, installSASL)
	}
	auth, account := "common-auth", "common-account"
	if s.hasService("password-auth") { // RHEL
		auth, account = "password-auth", "password-auth"
	} else if !s.hasService(auth) {
		return fmt.Errorf("%s has neither password-auth nor common-auth; write the files by hand, as luci(8) says",
			pamDir)
	}
	files := []struct {
		service string
		lines   []string
	}{
		{pamAccountService, []string{
			"# luci(8) asks this whether a user may stay logged in. It checks no password: use it for nothing else.",
			"auth    required pam_permit.so", "account include  " + pamService}},
		// With include, a "sufficient" in the common stack would skip the rules that a site adds below.
		{pamService, []string{"# Logins to luci(8).", "auth    substack " + auth, "account substack " + account}},
	}
	for _, file := range files {
		name, did := pamDir+file.service, "Kept"
		if !s.hasService(file.service) {
			text := "#%PAM-1.0\n" + strings.Join(file.lines, "\n") + "\n"
			if err := env.FS.WriteFile(name, []byte(text), 0o644); err != nil {
				return fmt.Errorf("%w; run this as root", err)
			}
			did = "Wrote"
		}
		fmt.Fprintln(env.Stdout, did, name)
	}
	return nil
}
