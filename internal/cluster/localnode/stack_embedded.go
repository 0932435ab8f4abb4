package localnode

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// embeddedStack is the Stack of nodes that share one machine. Its engine lives in their daemons, which meet at a unix
// socket.
type embeddedStack struct{ env platform.Env }

func (embeddedStack) HasNetwork() bool            { return false }
func (embeddedStack) OwnsMachine() bool           { return false }
func (embeddedStack) ReloadsAlone() bool          { return true }
func (embeddedStack) CanRunAs(string, Names) bool { return true }
func (embeddedStack) GeneratesCorosyncConf() bool { return false }

// DetectionDelay is 0, because there is no token to wait for.
func (embeddedStack) DetectionDelay(*config.Config) time.Duration { return 0 }

// dir returns the folder of the sockets. ok is false if EngineVariable has a wrong value.
func (s embeddedStack) dir() (dir string, ok bool) {
	return strings.CutPrefix(s.env.Getenv(EngineVariable), "local:")
}

func (s embeddedStack) PeerSocket(node string) string {
	dir, ok := s.dir()
	if !ok {
		return ""
	}
	return fmt.Sprintf("%s/%.4x", dir, sha256.Sum256([]byte(node))) // The name may be too long for a socket's path.
}

func (s embeddedStack) ConfigToObserve() (*config.Config, error) { return RunningConfig(s.env) }

func (embeddedStack) CheckVoter(what string) error {
	return fmt.Errorf("%s needs corosync, and this cluster runs on the embedded engine", what)
}

func (embeddedStack) CheckKillable() error {
	return errors.New("the embedded engine does not answer: continue or end its process, and try again")
}

func (embeddedStack) NotRunningText() string {
	return "no daemon is using the embedded engine; start fenced, rgmanager or qdiskd to make this node a member"
}

func (embeddedStack) WaitingText() string { return "Waiting for the embedded cluster engine to start" }

// findName fails, because all nodes have the same addresses.
func (embeddedStack) findName(_ context.Context, conf *config.Config, hostname string) (string, error) {
	return "", fmt.Errorf("no clusternode of %s has the host name %s; set %s", conf.Name, hostname, NodeVariable)
}
