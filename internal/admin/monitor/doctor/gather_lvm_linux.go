package doctor

import (
	"context"
	"os"

	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/agents/storage"
	"github.com/haobox/haobox/internal/services/resourceexec"
	"github.com/haobox/haobox/platform"
)

// volumes asks the lvm agent about each of its resources.
func (e examiner) volumes(ctx context.Context, f *Facts) (answer, error) {
	resources := f.resourcesOf("lvm")
	if len(resources) == 0 {
		return nil, nil
	}
	if os.Geteuid() != 0 {
		return nil, errRoot
	}
	nodes := configapply.NodeNames(f.Conf)
	const watchInterfaces = false // That is for a process that keeps running.
	m, done := resourceexec.AgentMachine(watchInterfaces)
	defer done()
	var all []Volume
	for _, res := range resources {
		params := []agents.Param{{Name: "vg_name", Value: res.Value("vg_name")},
			{Name: "lv_name", Value: res.Value("lv_name")}}
		guard, err := storage.ExamineLVM(ctx, e.env, m, params, nodes)
		v := Volume{Resource: "lvm:" + res.Name(), Guard: guard}
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case platform.Unknown(err):
			return nil, err
		case err != nil:
			v.Fault = err.Error()
		}
		all = append(all, v)
	}
	return func(f *Facts) { f.Volumes = all }, nil
}
