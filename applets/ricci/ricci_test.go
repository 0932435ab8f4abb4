package ricci

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/sizelimit"
)

// pipe reads from one place and writes to another.
type pipe struct {
	io.Reader
	io.Writer
}

func receive(t *testing.T, text string) *xmldoc.Element {
	t.Helper()
	e, err := NewConn(pipe{Reader: strings.NewReader(text)}).Receive(sizelimit.RicciMessage)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// TestRequest_OfTheOriginal reads a request as luci sends it, with the variables
// that the original skips.
func TestRequest_OfTheOriginal(t *testing.T) {
	t.Parallel()
	r, code := ParseRequest(receive(t, `<?xml version="1.0"?>
<ricci version="1.0" function="process_batch" async="true">
 <batch>
  <module name="cluster">
   <request API_version="1.0" sequence="7">
    <function_call name="start_node">
     <var name="cluster_startup" type="boolean" mutable="false" value="false"/>
     <var name="enable_services" type="boolean" mutable="false" value="perhaps"/>
     <var name="n" type="int" mutable="true" value="12" min="1" max="20"/>
     <var name="big" type="int" mutable="false" value="99999999999"/>
     <var name="none" type="nothing" value="1"/>
     <var name="tags" type="list_str" mutable="false"><listentry value="a"/><listentry value="b"/></var>
    </function_call>
   </request>
  </module>
  <module name="rpm"/>
 </batch>
</ricci>`))
	if code != OK {
		t.Fatal(code)
	}
	want := &Request{Function: ProcessBatch, Async: true, Batch: &Batch{Status: Scheduled, Modules: []Module{
		{Name: "cluster", Status: Scheduled,
			Requests: []Call{{API: "1.0", Sequence: "7", Function: "start_node", Vars: Vars{
				Bool("cluster_startup", false), Int("n", 12), Strings("tags", "a", "b"),
			}}}},
		{Name: "rpm", Status: Scheduled},
	}}}
	if diff := cmp.Diff(want, r); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

// TestConversation sends what one side writes to the other: all that a message
// holds arrives, a cluster.conf with its comments and characters.
func TestConversation(t *testing.T) {
	t.Parallel()
	const conf = "<cluster name=\"a &amp; b\"  config_version='3'>\n\t<!-- ours -->\n\t<rm/>\n</cluster>"
	doc, err := xmldoc.Parse("cluster.conf", []byte(conf))
	if err != nil {
		t.Fatal(err)
	}
	var wire bytes.Buffer
	client := NewConn(pipe{Writer: &wire, Reader: strings.NewReader("")})
	if err := client.Send(Run("cluster", "set_cluster.conf", XML("cluster.conf", doc.Root),
		String("odd", "\x00\x07<\"\n")).Element()); err != nil {
		t.Fatal(err)
	}
	if err := client.Send((&Request{Function: BatchReport, BatchID: 12}).Element()); err != nil {
		t.Fatal(err)
	}

	server := NewConn(&wire)
	e, err := server.Receive(sizelimit.RicciFirst)
	if err != nil {
		t.Fatal(err)
	}
	r, code := ParseRequest(e)
	if code != OK {
		t.Fatal(code)
	}
	vars := r.Batch.Modules[0].Requests[0].Vars
	got := string(xmldoc.New("", vars.XML("cluster.conf").Clone()).Bytes())
	if want := "<?xml version=\"1.0\"?>\n" + conf + "\n"; got != want {
		t.Errorf("got %s", got)
	}
	if got := vars.String("odd"); got != "\ufffd\ufffd<\"\n" {
		t.Errorf("odd characters arrive as %q", got)
	}
	if e, err = server.Receive(sizelimit.RicciFirst); err != nil {
		t.Fatal(err)
	}
	r, code = ParseRequest(e)
	if code != OK || r.BatchID != 12 {
		t.Errorf("got batch %d, code %d", r.BatchID, code)
	}
	if _, err := server.Receive(sizelimit.RicciFirst); err != io.EOF {
		t.Errorf("at the end: %v", err)
	}
}

func TestAnswer(t *testing.T) {
	t.Parallel()
	want := &Answer{
		Hello: Hello{
			Authenticated: true, Hostname: "n1", Cluster: "c", Alias: "d", OS: "Santiago", RealOS: "Debian",
			XenHost: true,
		},
		Code: OK, Modules: []string{"cluster"},
		Batch: &Batch{ID: 7, Status: Failed, Modules: []Module{
			{Name: "cluster", Status: Done,
				Responses: []Response{{Sequence: "1", Function: "get", Vars: Vars{Bool("success", true)}}}},
			{Name: "cluster", Status: Failed, Responses: []Response{{Sequence: "1", Function: "put", Vars: Vars{
				Bool("success", false), Int("error_code", 5), String("error_description", "no room")}}}},
			{Name: "cluster", Status: Removed, Requests: []Call{{API: "1.0", Sequence: "1", Function: "get"}}},
		}},
	}
	var wire bytes.Buffer
	c := NewConn(&wire)
	if err := c.Send(want.Element()); err != nil {
		t.Fatal(err)
	}
	got, err := c.Hello()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	_, err = got.Batch.Response()
	var f *FunctionError
	if !errors.As(err, &f) || f.Number != 5 || err.Error() != "cluster: put: no room" {
		t.Errorf("the reason of the failure is %v", err)
	}
}

// TestReceive_Refuses lists what a peer must not get through.
func TestReceive_Refuses(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, text string }{
		{"an entity", `<!DOCTYPE a [<!ENTITY x "y">]><a>&x;</a>`},
		{"an entity without a type", `<a>&x;</a>`},
		{"another encoding", `<?xml version="1.0" encoding="UTF-16"?><a/>`},
		{"bytes that are not UTF-8", "<a b=\"\xff\"/>"},
		{"depth", strings.Repeat("<a>", sizelimit.XMLDepth.Max()+1)},
		{"many elements", "<a>" + strings.Repeat("<a/>", sizelimit.RicciElements.Max())},
		{"many attributes", "<a" + strings.Repeat(` b=""`, sizelimit.XMLAttributes.Max()+1) + ">"},
		{"length", "<a>" + strings.Repeat(" ", sizelimit.RicciFirst.Max())},
		{"a length without a tag", strings.Repeat("x", sizelimit.RicciFirst.Max()+1)},
		{"half a message", "<a>"},
		{"end tags that do not match", "<a></b>"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			if e, err := NewConn(pipe{Reader: strings.NewReader(tc.text)}).
				Receive(sizelimit.RicciFirst); err == nil || err == io.EOF {
				t.Errorf("got <%s>, %v", e.Name, err)
			}
		})
	}
}

// FuzzReceive reads messages of any kind. What is understood is written and read
// again without a change.
func FuzzReceive(f *testing.F) {
	f.Add([]byte(`<ricci version="1.0" function="authenticate" password="x"/>` + "\n<ricci/>"))
	f.Add([]byte(`<ricci version="1.0" function="process_batch"><batch><module name="a"><request><function_call ` +
		`name="f"><var name="x" type="xml"><a/></var></function_call></request></module></batch></ricci>`))
	f.Add([]byte(`<ricci version="1.0" success="0"><batch batch_id="1" status="4"><module status="3">` +
		`<internal_error/></module></batch></ricci>`))
	f.Fuzz(func(t *testing.T, data []byte) {
		in := NewConn(pipe{Reader: bytes.NewReader(data)})
		for {
			e, err := in.Receive(sizelimit.RicciFirst)
			if err != nil {
				return
			}
			if a, err := ParseAnswer(e); err == nil {
				_, _ = a.Batch.Response()
			}
			r, code := ParseRequest(e)
			if code != OK || r.Batch == nil {
				continue
			}
			var wire bytes.Buffer
			c := NewConn(&wire)
			if err := c.Send(r.Batch.Element()); err != nil {
				t.Fatal(err)
			}
			first := wire.String()
			again, err := c.Receive(sizelimit.RicciMessage)
			if err != nil {
				t.Fatalf("our own text: %v\n%s", err, first)
			}
			if err := c.Send(ParseBatch(again).Element()); err != nil {
				t.Fatal(err)
			}
			if second := wire.String(); second != first {
				t.Errorf("first %s\nthen %s", first, second)
			}
		}
	})
}
