// This file runs luci for the bench width, and gets pages. The client's own time does not count.

package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	luciAddress  = "127.0.0.1:8084"
	luciState    = stageDir + "/luci"
	luciPassword = "admin-secret"
	// noContact is what luci's pages say if it has lost the cluster.
	noContact = "No node answers"
	// auditFileLines is how many lines fit into one file of the audit log, which luci rotates at 8 MiB.
	auditFileLines = 50_000
)

// console is an administrator's access to luci.
type console struct {
	// browser is logged in. token is for the API.
	browser *http.Client
	token   string
}

// startLuci starts luci with the cluster and an audit log, and logs in.
func (s *stage) startLuci() error {
	luci := func(args ...string) []string { return append([]string{"luci", "--state", luciState}, args...) }
	if _, err := outputOf(luciPassword+"\n", luci("--set-password", "admin", "--admin")...); err != nil {
		return err
	}
	now := time.Now()
	for k, lines := range slices.Collect(slices.Chunk(s.input.audit(now), auditFileLines)) {
		name := fmt.Sprintf("%s/audit.jsonl.%s-000000.%03d", luciState, now.Format("20060102"), k)
		if err := os.WriteFile(name, []byte(strings.Join(lines, "")), 0o600); err != nil {
			return err
		}
	}
	daemon, err := startDaemon("luci", luci("--listen", luciAddress)...)
	if err != nil {
		return err
	}
	s.daemons["luci"] = daemon
	if err := awaitListener("tcp", luciAddress); err != nil {
		return err
	}
	if _, err := outputOf(ricciPassword+"\n", luci("--add-cluster", "n1")...); err != nil {
		return err
	}
	out, err := outputOf("", luci("--add-token", "admin")...)
	if err != nil {
		return err
	}
	jar, _ := cookiejar.New(nil) // It cannot fail without options.
	s.console = console{
		token: regexp.MustCompile(`[\w.-]{30,}`).FindString(out),
		// Nothing but our luci can listen in the stage's network.
		browser: &http.Client{Jar: jar, Timeout: commandLimit,
			Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}},
	}
	login, err := s.console.browser.PostForm("https://"+luciAddress+"/login",
		url.Values{"username": {"admin"}, "password": {luciPassword}})
	if err != nil {
		return err
	}
	if err := login.Body.Close(); err != nil {
		return err
	}
	// luci asks the cluster and indexes the audit log in the background. A search waits for the index.
	if err := s.fetch("/admin/audit?q="+rareWord, os.DevNull); err != nil {
		return err
	}
	return await("the cluster in luci", func() error {
		const file = keptDir + "/luci.out"
		if err := s.fetch("/cluster/"+clusterName+"/services", file); err != nil {
			return err
		}
		return expect(file, s.input.first().name)
	})
}

// stopLuci ends luci, whose questions would add to the time of later rows.
func (s *stage) stopLuci() error {
	daemon := s.daemons["luci"]
	if daemon == nil {
		return nil
	}
	delete(s.daemons, "luci")
	return daemon.Process.Kill()
}

// fetch writes a page of luci to a file. The page "" is rgmanager's metrics.
func (s *stage) fetch(page, file string) error {
	client, address := s.console.browser, "https://"+luciAddress+page
	if page == "" {
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", s.fileOn(1, "/run/haobox/rgmanager.sock"))
		}
		client = &http.Client{Timeout: commandLimit, Transport: &http.Transport{DialContext: dial}}
		address = "http://rgmanager/v1/metrics"
	}
	request, err := http.NewRequest(http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	if strings.HasPrefix(page, "/api/") {
		request.Header.Set("Authorization", "Bearer "+s.console.token)
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err = errors.Join(err, os.WriteFile(file, text, 0o644)); err != nil {
		return err
	}
	if at := response.Request.URL.Path; response.StatusCode != http.StatusOK || at == "/login" {
		return fmt.Errorf("%s from %s: %s", response.Status, at, lastLine(file))
	}
	return nil
}
