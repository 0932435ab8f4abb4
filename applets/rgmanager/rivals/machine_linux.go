package rivals

import (
	"encoding/json"
	"errors"
	"io/fs"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

// ThisNode returns this machine for package rivals. It needs no daemon: SavedServicesFile says what the cluster runs
// here.
func ThisNode(env platform.Env, name string) Node {
	return Node{Name: name, Env: env, Units: systemd.Manager{},
		Running: func() (saved []api.SavedService, err error) {
			text, err := env.FS.ReadFile(daemon.SavedServicesFile)
			if errors.Is(err, fs.ErrNotExist) {
				return nil, nil
			}
			if err == nil {
				err = json.Unmarshal(text, &saved)
			}
			return saved, err
		}}
}
