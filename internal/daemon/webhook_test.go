//go:build linux

package daemon

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestSendAlert_Signed: the library of Standard Webhooks takes what is sent, and nothing
// that a stranger makes of it. No header follows a redirect.
func TestSendAlert_Signed(t *testing.T) {
	t.Parallel()
	key := func(letter string) string {
		return "whsec_" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter, 32)))
	}
	var header http.Header
	var body []byte
	calls := make(chan string, 10)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header = r.Header
		body, _ = io.ReadAll(r.Body)
		calls <- r.URL.Path
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
		}
	}))
	defer s.Close()
	env := platformtest.NewEnv(t).Env
	env.Clock = platform.SystemClock{} // the library reads the time of day
	set := func(name, value string) {
		err := keystore.Store{Env: env}.Place(t.Context(), map[string]string{name: value})
		if err != nil {
			t.Fatal(err)
		}
	}
	doc, err := config.Parse("", []byte(`<cluster><logging><alert name="a" url="secret:url" secret="secret:key">
<header name="Authorization" value="secret:auth"/><header name="X-Team" value="ops"/></alert></logging></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	send := func(want string) {
		t.Helper()
		got := fmt.Sprint(
			SendAlert(t.Context(), env, config.Decode(doc).Alerts()[0],
				alert.Notification{ID: "one", Text: "n1 is fenced"}))
		if !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	set("url", s.URL+"/hush")
	set("auth", "Bearer hush")
	send("the secret key is missing") // and nothing goes out without a signature
	set("key", "hush")
	send("at least 24 bytes")
	set("key", key("a")+" "+key("b"))
	send("<nil>")
	if path := <-calls; path != "/hush" || header.Get("Authorization") != "Bearer hush" ||
		header.Get("X-Team") != "ops" {
		t.Errorf("%s got %v", path, header)
	}
	verify := func(letter string, body []byte, h http.Header) error {
		receiver, err := webhooks.NewWebhook(key(letter))
		if err != nil {
			t.Fatal(err)
		}
		return receiver.Verify(body, h)
	}
	with := func(name, value string) http.Header {
		h := header.Clone()
		h.Set(name, value)
		return h
	}
	if a, b := verify("a", body, header),
		verify("b", body, header); a != nil || b != nil || header.Get("webhook-id") != "one" {
		t.Errorf("%v, %v for %v", a, b, header)
	}
	for what, err := range map[string]error{
		"another key":              verify("c", body, header),
		"another body":             verify("a", []byte(strings.Replace(string(body), "n1", "n2", 1)), header),
		"a replay with a new id":   verify("a", body, with("webhook-id", "two")),
		"a replay with a new time": verify("a", body, with("webhook-timestamp", fmt.Sprint(time.Now().Unix()+60))),
	} {
		if err == nil {
			t.Errorf("the receiver takes %s", what)
		}
	}
	set("url", s.URL+"/moved")
	send("answered 307")
	if <-calls != "/moved" || len(calls) > 0 {
		t.Error("the headers have followed a redirect")
	}
}
