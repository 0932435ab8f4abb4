package statuspage

import (
	"strings"
	"testing"
)

func TestJudge_ADifferenceIsOnlyARemark(t *testing.T) {
	t.Parallel()
	f := well()
	f.Status.Services[0].Differences = []string{"/etc/a differs"}
	p := Judge(f)
	const want = "\nRemark: web is not the same on all nodes: /etc/a differs; make"
	if text := p.Text(View{}); len(p.Problems) > 0 || !strings.Contains(text, want) {
		t.Errorf("the page is:\n%s", text)
	}
}
