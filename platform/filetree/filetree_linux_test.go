package filetree_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/filetree"
)

// copied makes a tree and its copy, and then runs a script in the copy. The cp of BusyBox fills the holes of
// the large file, so each call needs a subtest, whose end frees that space.
func copied(t *testing.T, script string) (original, duplicate filetree.Tree) {
	t.Helper()
	dir := t.TempDir()
	// The time of the large file is a whole second, because the cp of BusyBox drops the fraction.
	cmd := exec.Command("sh", "-ec", `mkdir -p a/sub; cd a; echo one >sub/file; echo two >x; ln x y; ln -s x link
mkfifo fifo; truncate -s 64M sparse; touch -t 202001010000 sparse; cp -a . ../b; cd ../b; `+script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filetree.Tree{Dir: dir + "/a"}, filetree.Tree{Dir: dir + "/b"}
}

func TestTree_Verify(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		"":                               "<nil>",
		"rm sub/file":                    "missing",
		"touch sub/more":                 "only in the copy",
		"chmod +t sub":                   "mode",
		"rm y; cp -a x y":                "hard links",
		"ln -sf y link":                  "target",
		"echo >>x":                       "size",
		"touch -t 200001010000 x":        "time",
		"echo owt >x; touch -r ../a/x x": "contents",
		"echo | dd of=sparse bs=1M seek=40 conv=notrunc; touch -r ../a/sparse sparse": "contents",
	} {
		t.Run(want, func(t *testing.T) {
			a, b := copied(t, script)
			if got := fmt.Sprint(a.Verify(t.Context(), b.Dir)); !strings.Contains(got, want) {
				t.Errorf("after %q: got %q, want %q", script, got, want)
			}
		})
	}
}

func TestTree_Summarize(t *testing.T) {
	t.Parallel()
	for script, same := range map[string]bool{
		"touch -t 200001010000 x": true, "touch -t 200001010000 sparse": false, "echo owt >x": false, "mv y z": false,
	} {
		t.Run(script, func(t *testing.T) {
			a, b := copied(t, script)
			one, err := a.Summarize(t.Context())
			other, _ := b.Summarize(t.Context())
			if err != nil || one.Files != 6 || (one.Digest == other.Digest) != same {
				t.Errorf("%+v and %+v, %v", one, other, err)
			}
		})
	}
}
