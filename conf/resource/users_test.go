package resource

import "testing"

// TestOthers: a and b share a file system, and b comes to an end in several ways. A wrong
// count would unmount it under a, or leave it mounted after a has stopped.
func TestOthers(t *testing.T) {
	t.Parallel()
	const a = `<resources><clusterfs name="g" device="/dev/g" mountpoint="/g"/></resources>
		<service name="a"><clusterfs ref="g"/></service>`
	const b = `<service name="b"><clusterfs ref="g"><script name="s" file="/s"/></clusterfs></service>`
	for _, tc := range []struct {
		name, fail, reload string
		ops                []Op
	}{
		{name: "it runs", ops: []Op{Start}},
		{name: "its start fails", ops: []Op{Start}, fail: "start g"},
		{name: "a stop below it fails", ops: []Op{Start, Stop}, fail: "stop s"},
		{name: "it is checked without a start", ops: []Op{Status}},
		{name: "it is removed", ops: []Op{Start}, reload: a},
		{name: "it stops during a reload", ops: []Op{Start}, reload: a + b},
	} {
		set := load(t, a+b)
		others := func(when string, service *Node, want int) {
			if got := service.Children[0].Others(); got != want {
				t.Errorf("%s: %s, %s sees %d others, want %d", tc.name, when, service.ID(), got, want)
			}
		}
		second := set.Tree[1]
		batches(Start, set.Tree[0], "")
		for _, op := range tc.ops {
			batches(op, second, tc.fail)
		}
		if old := set; tc.reload != "" {
			set = load(t, tc.reload)
			Delta(old, set)
		}
		others("before the stop", second, 1)
		batches(Stop, second, "")
		for want, service := range set.Tree {
			others("after the stop", service, want)
		}
	}
}

func TestOthers_EqualOccurrences(t *testing.T) {
	t.Parallel()
	const twin = `<script ref="p"><clusterfs ref="g"/></script>`
	const conf = `<resources><script name="p" file="/p"/><clusterfs name="g" device="/dev/g" mountpoint="/g"/>
	</resources>
		<service name="a">` + twin + twin + `</service>`
	old, now := load(t, conf), load(t, conf)
	batches(Start, old.Tree[0], "")
	Delta(old, now)
	batches(Stop, now.Tree[0], "")
	if n := now.Tree[0].Children[0].Children[0].Others(); n != 0 {
		t.Errorf("%d users are left after a reload and a stop", n)
	}
}
