package confchange

import (
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestDescribeSection(t *testing.T) {
	t.Parallel()
	section := func(text string) *xmldoc.Element {
		doc, err := config.Parse("cluster.conf", []byte("<cluster>"+text+"</cluster>"))
		if err != nil {
			t.Fatal(err)
		}
		return doc.Root.Child("rm")
	}
	const a, b = `<service name="a"/>`, `<vm name="b"/>`
	for _, tc := range []struct{ next, want string }{
		{"", "service a is removed; virtual machine b is removed"},
		{`<rm><service name="a"><ip address="::1"/></service>` + b + "</rm>", "service a changes"},
		{`<rm><resources><ip address="::1"/></resources>` + a + b + "</rm>", "ip resource ::1 is added"},
		{`<rm log_level="7">` + b + "</rm>", "other; service a is removed"},
		{"<rm>" + b + a + "</rm>", "other"},
	} {
		if got := describeSection(section("<rm>"+a+b+"</rm>"), section(tc.next), "other"); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.next, got, tc.want)
		}
	}
}
