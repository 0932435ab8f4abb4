package doctor

import (
	"context"
	"os"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform"
)

// volumes asks the lvm agent, for each lvm resource, what keeps two nodes from activating the volume (its guard). Like
// all checks of Gather, it runs in parallel with the others and only reads f. The answer is a function that stores the
// result in the facts, or nil if there is nothing to store. An error means that the check is inconclusive.
func (e examiner) volumes(ctx context.Context, f *Facts) (answer, error) {
	resources := f.resourcesOf("lvm")
	if len(resources) == 0 {
		return nil, nil
	}
	if os.Geteuid() != 0 {
		return nil, errRoot // Only root can ask LVM.
	}
	nodes := configapply.NodeNames(f.Conf)
	const watchInterfaces = false // Only a daemon needs to follow the changes of network interfaces.
	machine, closeMachine := resourceexec.AgentMachine(watchInterfaces)
	defer closeMachine()
	var all []Volume
	for _, res := range resources {
		params := []agents.Param{{Name: "vg_name", Value: res.Value("vg_name")},
			{Name: "lv_name", Value: res.Value("lv_name")}}
		guard, err := storage.ExamineLVM(ctx, e.env, machine, params, nodes)
		v := Volume{Resource: "lvm:" + res.Name(), Guard: guard}
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case platform.Unknown(err): // LVM did not answer, or this machine ran short. That is no fault of the volume.
			return nil, err
		case err != nil:
			v.Fault = err.Error()
		}
		all = append(all, v)
	}
	return func(f *Facts) { f.Volumes = all }, nil
}
