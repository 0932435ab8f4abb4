package rekey

import (
	"bytes"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/platform/platformtest"
)

// A call of an earlier change may arrive late, when the key of the next one is staged.
func TestMember_ActsOnlyOnTheNamedKey(t *testing.T) {
	t.Parallel()
	h := Handlers{clusterops.Local{Node: &configapply.Node{Env: platformtest.NewEnv(t).Env}}}
	key, earlier := bytes.Repeat([]byte("a"), keySize), Staged{localnode.KeyID(bytes.Repeat([]byte("b"), keySize))}
	id := localnode.KeyID(key)
	if _, err := h.Stage(t.Context(), peer.ClusterKey{Key: key[:16]}); err == nil {
		t.Error("a short key was staged")
	}
	if _, err := h.Stage(t.Context(), peer.ClusterKey{Key: key}); err != nil {
		t.Fatal(err)
	}
	if _, err := h.Install(t.Context(), earlier); err == nil || !strings.Contains(err.Error(), "does not have") {
		t.Errorf("Install of another key: %v", err)
	}
	if _, err := h.Discard(t.Context(), earlier); err != nil || !h.holds(localnode.StagedKeyPath, id) {
		t.Errorf("a call for another key has touched the staged one: %v", err)
	}
	if _, err := h.Discard(t.Context(), Staged{id}); err != nil || h.holds(localnode.StagedKeyPath, id) {
		t.Errorf("the key is still staged: %v", err)
	}
}
