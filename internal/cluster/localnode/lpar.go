package localnode

import (
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/iucv"
)

// HostLPAR returns the partition that this machine's z/VM system runs in, or the zero value.
func HostLPAR(env platform.Env) config.HostLPAR {
	sysinfo, _ := env.FS.ReadFile("/proc/sysinfo") // Only Linux on IBM Z has it.
	_, name := iucv.Identity(string(sysinfo))
	if name == "" {
		return config.HostLPAR{}
	}
	return config.HostLPAR{Name: name, LongName: iucv.LongPartitionName(string(sysinfo))}
}
