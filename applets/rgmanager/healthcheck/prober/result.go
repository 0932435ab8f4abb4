package prober

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// This file turns what a health check has met into a result. A check that does not pass has one of four outcomes:
//   - Silent: the application has not answered.
//   - Rejected: it has answered, but not as required.
//   - Invalid: the check itself is at fault, so no restart of the application would help.
//   - Unknown: this node could not ask, which says nothing about the application.

const (
	// maxOutput is the most characters in Result.Output, and maxExcerpt is how many bytes of a page are searched for
	// them. Our choice.
	maxOutput, maxExcerpt = 120, 4096
	// minSecret is the length from which a value in the query of the URL counts as a possible secret, and is hidden in
	// the output. Our choice, so that values like "1" and "true" stay.
	minSecret = 6
)

var (
	passed      = healthcheck.Result{Outcome: healthcheck.Passed}
	interrupted = healthcheck.Result{Outcome: healthcheck.Unknown, Text: "the check was interrupted"}
)

func silent(text string) healthcheck.Result {
	return healthcheck.Result{Outcome: healthcheck.Silent, Text: text}
}

// unusable is the result of a fault in the check or in this node, and not in the application.
func unusable(err error) healthcheck.Result {
	if platform.Unknown(err) {
		return healthcheck.Result{Outcome: healthcheck.Unknown, Text: err.Error()}
	}
	return healthcheck.Result{Outcome: healthcheck.Invalid, Text: err.Error()}
}

// failure is the result for the error of a connection. It does not pass on the error's text, which has the local port
// and words of the server. limit is the timeout to name, or 0.
func failure(ctx context.Context, err error, limit time.Duration) healthcheck.Result {
	// errno is 0 and op is nil if err has no such cause. The cases that blame this node or the check come first, so
	// that they are never held against the application.
	errno, _ := errors.AsType[syscall.Errno](err)
	op, _ := errors.AsType[*net.OpError](err)
	timedOut := op != nil && op.Timeout()
	late := timedOut || ctx.Err() != nil
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return interrupted
	case platform.Unknown(err), errno == syscall.EADDRNOTAVAIL, errno == syscall.EAFNOSUPPORT:
		return unusable(platform.NoAnswer(fmt.Errorf("this node cannot open a connection: %w", errno)))
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return unusable(certificateFault(err))
	case errno == syscall.ECONNREFUSED:
		return silent("connection refused")
	case errno == syscall.EHOSTUNREACH, errno == syscall.EACCES: // IPv6 reports a firewall's rejection as EACCES.
		return silent("no route to host (a firewall may block the port)")
	case late && limit == 0:
		return silent("no answer")
	case late:
		return silent(fmt.Sprintf("no answer within %g s", limit.Seconds()))
	case errno == syscall.ECONNRESET, errno == syscall.EPIPE, err == io.EOF, errors.Is(err, io.ErrUnexpectedEOF):
		return silent("the connection was closed without a complete answer")
	case errno != 0:
		return silent(errno.Error())
	case errors.As(err, new(tls.RecordHeaderError)):
		return healthcheck.Result{Outcome: healthcheck.Rejected, Text: "the server does not speak TLS"}
	case op != nil && op.Op == "remote error": // It wants a client certificate, another name or an old protocol.
		return unusable(fmt.Errorf("the server refuses the handshake: %w", op.Err))
	}
	return healthcheck.Result{Outcome: healthcheck.Rejected, Text: "the answer is not valid HTTP"}
}

func certificateFault(err error) error {
	if wrong, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Errorf("the certificate is not valid for %s; set the check's host to a name in it", wrong.Host)
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return errors.New("the certificate has expired or is not valid yet")
	}
	return errors.New("the certificate is not trusted; set the check's ca to the file of its issuer")
}

// markup matches what a reader of an HTML page does not see: its head, styles, scripts and tags.
var markup = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?is)<(?:head|style|script)\b.*?</(?:head|style|script)>|<[a-z/!?][^>]*>?`)
})

// pageSummary returns the first words of a page. Error pages often repeat the query, which is hidden.
func pageSummary(page []byte, u *url.URL) string {
	secrets := config.NewRedactor()
	for part := range strings.SplitSeq(u.RawQuery, "&") {
		value := part[strings.IndexByte(part, '=')+1:] // Without "=", it is the whole part.
		if len(value) >= minSecret {
			plain, _ := url.QueryUnescape(value) // It is "" after an error.
			secrets.Learn(value)
			secrets.Learn(plain)
		}
	}
	return shortLine(secrets.Text(markup().ReplaceAllString(string(page[:min(len(page), maxExcerpt)]), " ")))
}

// shortLine makes an application's text safe for a terminal and a log.
func shortLine(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	line := []rune(strings.Join(words, " "))
	if len(line) > maxOutput {
		return string(line[:maxOutput]) + "..."
	}
	return string(line)
}
