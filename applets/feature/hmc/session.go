// This file sends requests to the Web Services API of an HMC. A fence device may name several HMCs ("consoles") that
// manage the same machines, and the agent uses them in turn until one succeeds. Errors tell a request that was never
// sent from one that got no answer, because the HMC may have executed the latter.

package hmc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/transport"
)

// Limits of our own choice.
const (
	// maxMessage is how many characters of the HMC's text an error shows.
	maxMessage = 200
	// retryPause is the time between two attempts to connect or to ask.
	retryPause = 500 * time.Millisecond
	// cleanupLimit bounds a logoff and the removal of a job. The result of the agent does not depend on them.
	cleanupLimit = 3 * time.Second
)

var (
	// errNoConnection means that a request was not sent.
	errNoConnection = errors.New("no connection")
	// errNoAnswer means that the HMC may have received a request, and done the work.
	errNoAnswer = errors.New("no answer")
	// errRefused means that the HMC does not accept the user or the password.
	errRefused = fence.Mark(fence.CauseLogonRefused, errors.New("the logon was refused"))
)

// passwordAdvice follows an error about a password.
const passwordAdvice = "check the password, and that the user may use the Web Services API; " +
	"the HMC disables a user after several wrong passwords"

// code is the HTTP status and the reason of an answer, which IBM writes as 403.5.
type code struct{ status, reason int }

// The codes that the agents act on.
var (
	codeNoPermission = code{http.StatusForbidden, 1}
	codeNoSession    = code{http.StatusForbidden, 4}
	codeBadSession   = code{http.StatusForbidden, 5}
	codeWrongState   = code{http.StatusConflict, 1}
	codeBusy         = code{http.StatusConflict, 2}
)

// answerError is a request or a job that the HMC reports as failed.
type answerError struct {
	code
	message string
}

func (e *answerError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("error %d.%d: %.*s", e.status, e.reason, maxMessage, e.message), ": ")
}

// codeOf returns the code in err, or the zero value.
func codeOf(err error) code {
	if e, ok := errors.AsType[*answerError](err); ok {
		return e.code
	}
	return code{}
}

// session is a logon at one HMC.
type session struct {
	*request
	console console
	client  *http.Transport
	// token is the value of X-API-Session. It is a secret.
	token string
}

// ask runs do in a session. If that fails, it tries the next HMC, which may still reach the machine. It stops at a
// refused password: the HMCs may share their users, and disable a user after several wrong passwords.
//
// do must be safe to repeat, because it may have failed halfway at another HMC. In later rounds, an HMC is tried again
// only if it could not be connected to. The options were checked, so there is at least one HMC, and connect_retries
// and read_retries are not negative.
func (r *request) ask(ctx context.Context, do func(*session) error) error {
	errs := make([]error, len(r.consoles))
	for round := range r.values.Int("connect_retries") + 1 {
		for i, c := range r.consoles {
			if !worthConnecting(errs[i]) {
				continue
			}
			if round > 0 {
				_ = r.env.Clock.Sleep(ctx, retryPause) // The request notices the end of ctx.
			}
			err := r.askAt(ctx, c, do)
			if err == nil {
				return nil
			}
			errs[i] = fmt.Errorf("HMC %s: %w", c.name, err)
			if errors.Is(err, errRefused) || ctx.Err() != nil {
				return errs[i]
			}
			r.log.Debug(errs[i].Error())
		}
	}
	all := errs[0]
	for _, err := range errs[1:] {
		all = fmt.Errorf("%w; %w", all, err)
	}
	return all
}

// worthConnecting reports whether an HMC is tried after this result of the last attempt. It is nil before the first.
func worthConnecting(last error) bool {
	if last == nil {
		return true
	}
	return errors.Is(last, errNoConnection) && !isPermanent(last)
}

// isSilence reports whether a request has failed without any word from the HMC.
func isSilence(err error) bool { return errors.Is(err, errNoAnswer) || errors.Is(err, errNoConnection) }

// isPermanent reports whether the next attempt to connect would fail in the same way, as with a wrong certificate.
func isPermanent(err error) bool {
	var p interface{ Permanent() bool }
	return errors.As(err, &p) && p.Permanent()
}

// askAt runs do in a session at one HMC.
func (r *request) askAt(ctx context.Context, c console, do func(*session) error) error {
	// LookUp stores the addresses in the dialer. A dial of an earlier session may still read that, so it is copied.
	c.dialer = new(*c.dialer)
	c.dialer.LookUp(ctx, agentproto.AddressBook(r.env, agentproto.LookupLimit(r.values), r.warn))
	s := &session{request: r, console: c}
	// A Transport by itself follows no redirect and uses no proxy, so the password goes only to this address.
	s.client = &http.Transport{DialTLSContext: s.dial, MaxResponseHeaderBytes: int64(sizelimit.ReplyHeaders.Max())}
	defer s.client.CloseIdleConnections()
	err := s.logOn(ctx)
	if err != nil {
		return err
	}
	defer s.remove(ctx, "/api/sessions/this-session")
	return do(s)
}

// dial connects to the session's HMC. Here and below, the first argument of failf classifies the error for the agent.
func (s *session) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, s.limit("connect_timeout"))
	defer cancel()
	conn, err := s.console.dialer.Dial(ctx)
	if err == nil {
		return conn, nil
	}
	// The texts of these errors advise plain TCP, which an HMC does not speak.
	if errors.Is(err, transport.ErrPlainServer) || errors.Is(err, transport.ErrNoHandshake) {
		err = errors.New("the TLS handshake was not answered; check ipport, and that the API is enabled")
	}
	return nil, failf(agentproto.LoginDenied, "%w: %w", errNoConnection, err)
}

// logOn sends the password once.
func (s *session) logOn(ctx context.Context) error {
	var answer struct {
		Token string `json:"api-session"`
	}
	s.token = ""
	err := s.exchange(ctx, "POST", "/api/sessions", map[string]string{"userid": s.user, "password": s.password},
		&answer)
	switch {
	case codeOf(err).status == http.StatusForbidden:
		return failf(agentproto.LoginDenied, "%w for user %s (%w); %s", errRefused, s.user, err, passwordAdvice)
	case err != nil:
		return failf(agentproto.LoginDenied, "log on: %w", err)
	case answer.Token == "":
		return failf(agentproto.LoginDenied, "log on: the answer has no session; check that this is an IBM Z HMC")
	}
	s.token = answer.Token
	return nil
}

// remove deletes a session or a job, even if ctx has ended. A job is how the HMC tracks an operation that takes time.
// The HMC would remove both by itself after some hours.
func (s *session) remove(ctx context.Context, path string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupLimit)
	defer cancel()
	_ = s.exchange(ctx, "DELETE", path, nil, nil) // After a failure, the HMC removes it later.
}

// get asks a question, and repeats it if there is no answer.
func (s *session) get(ctx context.Context, path string, out any) error {
	for left := s.values.Int("read_retries"); ; left-- {
		err := s.call(ctx, "GET", path, nil, out)
		if !isSilence(err) || left == 0 {
			return err
		}
		if s.env.Clock.Sleep(ctx, retryPause) != nil {
			return err
		}
	}
}

// call sends a request. If the session has expired, it logs on and sends the request once more.
func (s *session) call(ctx context.Context, method, path string, in, out any) error {
	err := s.exchange(ctx, method, path, in, out)
	if c := codeOf(err); c == codeNoSession || c == codeBadSession {
		err = s.logOn(ctx)
		if err != nil {
			return err
		}
		err = s.exchange(ctx, method, path, in, out)
	}
	if codeOf(err) == codeNoPermission {
		return failf(agentproto.PrivilegesMissing, "%w; give user %s access to this task and object on the HMC",
			err, s.user)
	}
	return err
}

// exchange sends one request with the JSON of in, and decodes the answer into out. Both may be nil.
func (s *session) exchange(ctx context.Context, method, path string, in, out any) error {
	// Paths come from the HMC's answers. Another beginning could change the host of the URL.
	if !strings.HasPrefix(path, "/api/") {
		return fmt.Errorf("the HMC named the address %.80q, which is not in its API", path)
	}
	var body []byte
	if in != nil {
		body, _ = json.Marshal(in) // Maps of strings and booleans cannot fail.
	}
	ctx, cancel := platform.WithLimit(ctx, s.limit("connect_timeout")+s.limit("read_timeout"))
	defer cancel()
	host := strings.Replace(s.console.host, "%", "%25", 1) // the zone of an IPv6 address
	req, err := http.NewRequestWithContext(ctx, method, "https://"+host+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if s.token != "" {
		req.Header.Set("X-API-Session", s.token)
	}
	status, text, err := s.roundTrip(req)
	switch {
	case errors.Is(err, errNoConnection):
		return err
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return failf(agentproto.TimedOut, "%w to %s %s in time; see read_timeout", errNoAnswer, method, path)
	case err != nil:
		return failf(agentproto.ConnectionLost, "%w to %s %s: %w", errNoAnswer, method, path, err)
	}
	s.log.Debug(fmt.Sprintf("%s: %s %s: %d", s.console.name, method, path, status))
	if path != "/api/sessions" { // That answer has the token.
		s.log.Trace(string(text))
	}
	return decode(status, text, out)
}

func (s *session) roundTrip(req *http.Request) (status int, text []byte, err error) {
	res, err := s.client.RoundTrip(req)
	if err != nil {
		return 0, nil, err
	}
	defer res.Body.Close()
	text, err = sizelimit.HMCReply.Read(res.Body)
	return res.StatusCode, text, err
}

// decode reads an answer into out, or returns the error in it.
func decode(status int, text []byte, out any) error {
	if status/100 != 2 {
		var e struct {
			Reason  int    `json:"reason"`
			Message string `json:"message"`
		}
		_ = json.Unmarshal(text, &e) // The status alone is enough.
		return &answerError{code{status, e.Reason}, e.Message}
	}
	if out == nil {
		return nil
	}
	err := json.Unmarshal(text, out)
	if err != nil {
		return fmt.Errorf("the response is not valid HMC JSON: %w", err)
	}
	return nil
}
