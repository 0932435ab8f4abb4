package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func serviceWith(t *testing.T, children string) *xmldoc.Document {
	t.Helper()
	doc, err := Parse("c", []byte(`<cluster name="c" config_version="1"><rm><service name="s">`+
		`<script name="x" file="/x"/>`+children+`</service></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

// Each fault is reported once and without secrets, and none keeps the service from running.
func TestValidate_HealthCheck(t *testing.T) {
	t.Parallel()
	for children, want := range map[string]string{
		`<healthcheck url="https://[::1]:8443/a?b" status="200-299, 401" text="ok" host="a:1" ca="none"/>`: "",

		`<healthcheck command="true" grace="1m30s" threshold="1"/>`: "",
		`<healthcheck peer="0" sockets="no"/>`:                      "",
		`<healthcheck/>`:                                            "no effect",
		`<healthcheck url=":80/?k=S3CRET"/>`:                        "must look like",
		`<healthcheck url="http:/ready"/>`:                          "must look like",
		`<healthcheck url="http://me:S3CRET@h/"/>`:                  "user or a password",
		`<healthcheck url="http://:65536"/>`:                        "between 1 and",
		`<healthcheck url="http:///?a b"/>`:                         "a space",
		`<healthcheck url="tcp://h"/>`:                              "needs a port",
		`<healthcheck url="tcp://:1/a"/>`:                           "no path",
		`<healthcheck url="tcp://:1" command="true"/>`:              "either",
		`<healthcheck url="tcp://:1" text="a"/>`:                    "text applies only",
		`<healthcheck url="http://" ca="/a"/>`:                      "ca applies only",
		`<healthcheck url="https://" ca="a"/>`:                      "invalid ca",
		`<healthcheck url="http://" host="http://a"/>`:              "invalid host",
		`<healthcheck url="http://" status="2xx"/>`:                 "invalid status",
		`<healthcheck command=" "/>`:                                "is empty",
		`<healthcheck timeout="500ms"/>`:                            "invalid timeout",
		`<healthcheck interval="0.5"/>`:                             "invalid interval",
		`<healthcheck grace="0"/>`:                                  "invalid grace",
		`<healthcheck threshold="0"/>`:                              "a positive integer",
		`<healthcheck peer="maybe"/>`:                               "invalid peer",
		`<healthcheck peer="0"/><healthcheck peer="0"/>`:            "one healthcheck",
		`<ip address="10.0.0.5"><healthcheck/></ip>`:                "directly below",
		`<vm name="v"><healthcheck/></vm>`:                          "directly below",
	} {
		doc := serviceWith(t, children)
		got := slices.DeleteFunc(AllIssues(doc, Options{}), func(i Issue) bool {
			return i.elem.Name != resource.HealthCheckElement
		})
		if len(got) != min(len(want), 1) ||
			want != "" && (!strings.Contains(got[0].Message(), want) || strings.Contains(got[0].String(), "S3CRET")) {
			t.Errorf("%s: got %v, want %q", children, got, want)
		}
		_, left := Decode(doc).Services(resource.Builtin())
		if unknown := UnknownTypes(doc, resource.Builtin()); left != nil || unknown != nil {
			t.Errorf("%s: left out %v, unknown types %v", children, left, unknown)
		}
	}
}

func TestRedactor_HealthCheck(t *testing.T) {
	t.Parallel()
	for _, attr := range []string{`url="http:///?a=1&amp;k=S3CRET"`, `command="ask S3CRET"`, `command="K=S3CRET a"`} {
		doc := serviceWith(t, "<healthcheck "+attr+"/>")
		if shown := WithoutSecrets(doc) + RedactorOf(doc).Text(string(doc.Bytes())); strings.Contains(shown, "S3CR") {
			t.Error(shown)
		}
	}
}
