package libvirt

import (
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
)

// AgentName is the name of the fence agent.
const AgentName = config.AgentLibvirt

// Options returns the options of the agent.
func Options() []agentproto.Option { return slices.Clone(options) }

// options has the names and letters of the Fence Agent API, where that has them.
var options = slices.Concat([]agentproto.Option{
	{Name: "action", Aliases: []string{"option"}, Long: "action", Short: "o", Arg: "action", Default: "reboot",
		Required: true,
		Summary:  "Action to perform"},
	{Name: "uri", Long: "uri", Short: "c", Arg: "uri", Required: true,
		Summary: "libvirt URIs of all hosts that the guest can run on, separated by commas"},
	{Name: "plug", Deprecated: []string{"port"}, Long: "plug", Short: "n", Arg: "id", Required: true,
		Summary: "Name or UUID of the guest"},
	{Name: "identity_file", Long: "identity-file", Short: "k", Arg: "file",
		Summary: "Private key for ssh, instead of those in ~/.ssh"},
	{Name: "known_hosts", Long: "known-hosts", Arg: "file",
		Summary: "Host keys for ssh, instead of ~/.ssh/known_hosts and /etc/ssh/ssh_known_hosts"},
	{Name: "missing_as_off", Long: "missing-as-off", Kind: agentproto.Boolean,
		Summary: "Treat a guest that no host knows as off; only for transient guests"},
	{Name: "login_timeout", Long: "login-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "10",
		Summary: "Time limit for connecting to a host and logging in"},
	{Name: "shell_timeout", Long: "shell-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "5",
		Summary: "Time limit for the response to one query"},
	// libvirt gives QEMU 10 s after SIGTERM, and 30 s after SIGKILL.
	{Name: "power_timeout", Long: "power-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "60",
		Summary: "Time limit for powering the guest off, and again for powering it on"},
	{Name: "skip_wait_on", Long: "skip-wait-on", Kind: agentproto.Boolean,
		Summary: "Finish a reboot as soon as libvirt has begun to start the guest"},
	{Name: "delay", Long: "delay", Arg: "seconds", Kind: agentproto.Seconds, Default: "0",
		Summary: "Wait this long before off and reboot"},
	// fenced sends it when the answer of status decides. Any value turns missing_as_off off.
	{Name: "verify_plug", Internal: true},
	{Name: "separator", Long: "separator", Short: "C", Arg: "char", Default: ",",
		Summary: "Separator in the output of list and list-status"},
}, agentproto.CallerOptions, agentproto.LogOptions, agentproto.HelpOptions)

// description is the metadata of the agent.
func description() agentproto.Description {
	return agentproto.Description{
		Name: AgentName, URL: agentproto.URL, Options: options,
		Short: "Fence agent for guests of libvirt",
		Long: "fence_libvirt switches a KVM guest off and on. It speaks to libvirt through its socket, ssh, TLS " +
			"or TCP, and needs no virsh. It succeeds only when libvirt has seen the guest end.\n\n" +
			"If the guest can migrate, name all its hosts in uri. Each of them must answer.",
	}
}
