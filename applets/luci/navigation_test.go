//go:build linux

package luci

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/access"
)

func TestNavigation_AtMostSixTabs(t *testing.T) {
	t.Parallel()
	if len(clusterTabs) > 6 {
		t.Errorf("there are %d tabs; put the new pages on one of the others", len(clusterTabs))
	}
}

func TestNavigation_LinksNeedWhatTheirRoutesNeed(t *testing.T) {
	t.Parallel()
	mux, needs := http.NewServeMux(), map[string]access.Permission{}
	for _, to := range routes() {
		mux.Handle(to.pattern, http.NotFoundHandler())
		needs[to.pattern] = to.needs
	}
	for _, tab := range clusterTabs {
		if !slices.ContainsFunc(tab.pages, func(p tabPage) bool { return p.needs == access.View }) {
			t.Errorf("the tab %s has no page for a viewer", tab.label)
		}
		for _, p := range tab.pages {
			_, pattern := mux.Handler(must(http.NewRequest("GET", "/cluster/c/"+p.path, nil)))
			if !strings.Contains(pattern, "{cluster}") || needs[pattern] != p.needs {
				t.Errorf("%s needs %q, but its route %s needs %q", p.label, p.needs, pattern, needs[pattern])
			}
		}
	}
}
