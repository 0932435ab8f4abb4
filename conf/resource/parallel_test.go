package resource

import (
	"fmt"
	"strings"
	"testing"
)

// mounts returns file systems named a, b, c, ... on the given mount points.
func mounts(points ...string) (xml string) {
	for i, p := range points {
		xml += fmt.Sprintf(`<fs name="%c" device="/dev/sd%[1]c" mountpoint="%s"/>`, 'a'+i, p)
	}
	return xml
}

// batches runs an operation, in which the call fail fails. It joins the names of
// resources that run together with "+".
func batches(op Op, n *Node, fail string) string {
	o := BeginNode(op, n, Shell{Database: "service:pg"})
	defer o.Close()
	var out []string
	for steps, ok := o.Next(); ok; steps, ok = o.Next() {
		var names []string
		for i, s := range steps {
			names = append(names, s.Node.Resource.Name())
			if s.Action+" "+names[i] != fail {
				steps[i].Exit = 0
			}
		}
		if steps[0].Node != n && steps[0].Action != CheckParallel {
			out = append(out, strings.Join(names, "+"))
		}
	}
	if o.Result() != 0 {
		out = append(out, "failed")
	}
	return strings.Join(out, " ")
}

func TestOperation_Parallel(t *testing.T) {
	t.Parallel()
	const scripts = `<script name="s" file="/s"/><script name="t" file="/t"/>`
	for _, tc := range []struct{ name, children, fail, start, stop string }{
		{"unrelated mount points", mounts("/a", "/ab", "/c"), "", "a+b+c", "c+b+a"},
		{"nested mount points", mounts("/a", "/a/x", "/a/y"), "", "a b+c", "c+b a"},
		{"a later one covers an earlier one", mounts("/a/x", "/a"), "", "a b", "b a"},
		{"untidy paths", mounts("/a/", "//a/./x"), "", "a b", "b a"},
		{"a device on another file system", mounts("/a") + `<fs name="b" device="/a/dev" mountpoint="/b"/>`, "",
			"a b", "b a"},
		{"levels and scripts keep their order", scripts + `<ip address="::2"/><ip address="::3"/>` +
			mounts("/a", "/b"), "", "a+b ::2+::3 s t", "t s ::3+::2 b+a"},
		{"a resource with children", mounts("/a") + `<fs name="p" device="/dev/p" mountpoint="/p">` + scripts +
			`</fs>`, "", "a p s t", "t s p a"},
		{"children without a level", `<script name="s" file="/s">` + mounts("/a", "/b") + `</script>`, "",
			"s a b", "b a s"},
		{"an agent objects", mounts("/a", "/b", "/c"), CheckParallel + " b", "a b c", "c b a"},
		{"a failed start ends with its batch", mounts("/a", "/b", "/b/x"), "start a", "a+b failed", "c b+a"},
		{"a failed stop goes on", mounts("/a", "/a/x", "/a/y"), "stop c", "a b+c", "c+b a failed"},
	} {
		n := load(t, `<service name="x">`+tc.children+`</service>`).Tree[0]
		same(t, tc.name+": start", batches(Start, n, tc.fail), tc.start)
		same(t, tc.name+": stop", batches(Stop, n, tc.fail), tc.stop)
	}
}

func TestOperation_ParallelFailureCountsTheOthers(t *testing.T) {
	t.Parallel()
	n := load(t, `<service name="x">`+mounts("/a", "/b")+`</service>`).Tree[0]
	batches(Start, n, "start a")
	a, b := n.Children[0], n.Children[1]
	if a.State != Failed || b.State != Started {
		t.Errorf("the states are %v and %v, want failed and started", a.State, b.State)
	}
	if users := *b.Resource.users; users != 1 {
		t.Errorf("%d users, want 1", users)
	}
}
