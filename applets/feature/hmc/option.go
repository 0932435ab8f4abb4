package hmc

import (
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
)

// The names of the two agents.
const (
	// Power is fence_ibmz, which switches the partition of a node off and on.
	Power = config.AgentLPAR
	// Host is fence_ibmz_host, which only reads the status of the partition that a node's z/VM system runs in.
	Host = config.AgentHostLPAR
)

// Options returns the options of an agent. Both agents accept the options of both. Those that fence_ibmz_host has no
// use for are ignored, and are not in its metadata.
func Options(agent string) []agentproto.Option {
	out := slices.Clone(options)
	if agent == Power {
		return out
	}
	for i := range out {
		switch o := &out[i]; o.Name {
		case "operation_timeout", "load_on_activate", "power_timeout", "power_wait", "stonith_status_sleep",
			"retry_on", "skip_wait_on", "login_timeout", "shell_timeout", "disable_timeout":
			o.Ignored, o.Internal = true, true // Internal keeps an option out of the metadata.
		case "plug":
			o.Summary = "Partition that the node's z/VM system runs in, as CPC/PARTITION; case matters"
		// These defaults are lower than those of fence_ibmz, because fenced calls this agent again and again, between
		// the other methods of the node. The values are our choice.
		case "connect_timeout":
			o.Default = "5"
		case "read_timeout":
			o.Default = "30"
		case "connect_retries", "read_retries":
			o.Default = "1"
		}
	}
	return out
}

// options has the names, letters and defaults in the metadata of the Python fence_ibmz 4.12.1, and some of our own.
var options = slices.Concat([]agentproto.Option{
	{Name: "action", Aliases: []string{"option"}, Long: "action", Short: "o", Arg: "action", Default: "reboot",
		Required: true,
		Summary:  "Action to perform"},
	{Name: "ip", Deprecated: []string{"ipaddr"}, Long: "ip", Short: "a", Arg: "ip", Required: true,
		Summary: "Address of the HMC; if several manage the same machines, separate them with commas"},
	{Name: "ipport", Long: "ipport", Short: "u", Arg: "port", Kind: agentproto.Integer, Default: "6794",
		Summary: "TCP port of the HMC's Web Services API"},
	{Name: "username", Deprecated: []string{"login"}, Long: "username", Short: "l", Arg: "name", Required: true,
		Summary: "User of the HMC"},
	{Name: "password", Deprecated: []string{"passwd"}, Long: "password", Short: "p", Arg: "password",
		Summary: "Password of that user"},
	{Name: "password_script", Deprecated: []string{"passwd_script"}, Long: "password-script", Short: "S",
		Arg:     "script",
		Summary: "Command that prints the password; overrides password"},
	{Name: "password_file", Long: "password-file", Arg: "file",
		Summary: "File with the password in its first line; overrides password"},
	{Name: "plug", Deprecated: []string{"port"}, Long: "plug", Short: "n", Arg: "id", Required: true,
		Summary: "Partition to fence, as CPC/PARTITION; case matters"},
	{Name: "ssl_secure", Long: "ssl-secure", Kind: agentproto.Boolean,
		Summary: "Verify the HMC's certificate, which is the default"},
	{Name: "ssl_insecure", Long: "ssl-insecure", Kind: agentproto.Boolean,
		Summary: "Do not verify the HMC's certificate"},
	{Name: "ssl_ca", Aliases: []string{"ca_file"}, Long: "ssl-ca", Arg: "file",
		Summary: "Trust the certificate authorities in this file instead of the system's"},
	agentproto.PinnedOption,
	{Name: "connect_retries", Long: "connect-retries", Arg: "number", Kind: agentproto.Integer, Default: "3",
		Summary: "How many times to retry connecting to each HMC"},
	{Name: "connect_timeout", Long: "connect-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "30",
		Summary: "Time limit for connecting, including the TLS handshake"},
	{Name: "read_retries", Long: "read-retries", Arg: "number", Kind: agentproto.Integer, Default: "3",
		Summary: "How many times to retry a query that gets no response"},
	{Name: "read_timeout", Long: "read-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "300",
		Summary: "Time limit for one request and its response"},
	{Name: "operation_timeout", Long: "operation-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "900",
		Summary: "Time limit for a job of the HMC; 0 waits only for the partition's status"},
	{Name: "load_on_activate", Long: "load-on-activate", Kind: agentproto.Boolean,
		Summary: "The activation profile loads the operating system, so send no Load"},
	{Name: "power_timeout", Long: "power-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "300",
		Summary: "Time limit for the partition to show as off, and again as on"},
	{Name: "power_wait", Long: "power-wait", Arg: "seconds", Kind: agentproto.Seconds, Default: "0",
		Summary: "Wait this long after each accepted operation"},
	{Name: "stonith_status_sleep", Long: "stonith-status-sleep", Arg: "seconds", Kind: agentproto.Seconds,
		Default: "1",
		Summary: "Longest pause between two polls of a job or a status; the first pauses are shorter"},
	{Name: "retry_on", Long: "retry-on", Arg: "attempts", Kind: agentproto.Integer, Default: "1",
		Summary: "How many times to retry powering the partition on"},
	{Name: "skip_wait_on", Long: "skip-wait-on", Kind: agentproto.Boolean,
		Summary: "Finish a reboot as soon as the HMC has accepted the last operation"},
	{Name: "delay", Long: "delay", Arg: "seconds", Kind: agentproto.Seconds, Default: "0",
		Summary: "Wait this long before off and reboot"},
	{Name: "disable_timeout", Long: "disable-timeout", Arg: "true/false", Kind: agentproto.Boolean,
		Summary: "Leave power_timeout to the caller (default true under pacemaker-fenced)"},
	{Name: "login_timeout", Long: "login-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "5",
		Ignored: true,
		Summary: "Accepted and ignored: see connect_timeout"},
	{Name: "shell_timeout", Long: "shell-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "3",
		Ignored: true,
		Summary: "Accepted and ignored: see read_timeout"},
	// fenced sends verify_plug to all our agents. The HMC agents can ignore it, because they always fail for a
	// partition that they cannot find.
	{Name: "verify_plug", Internal: true, Ignored: true},
	{Name: "separator", Long: "separator", Short: "C", Arg: "char", Default: ",",
		Summary: "Separator in the output of list and list-status"},
	{Name: "plug_separator", Long: "plug-separator", Arg: "char", Default: ",",
		Summary: "Separator between several partitions in plug"},
}, agentproto.CallerOptions, agentproto.LogOptions, agentproto.HelpOptions)

// describe returns the metadata of an agent.
func describe(agent string) agentproto.Description {
	d := agentproto.Description{
		Name: agent, URL: agentproto.URL, Options: Options(agent),
		Short: "Fence agent for IBM Z partitions",
		Long: "fence_ibmz switches a partition of IBM Z off and on through the Web Services API of the HMC. " +
			"It works in classic mode and with DPM. It succeeds only when the HMC shows the partition as off.\n\n" +
			"Do not use it for a z/VM guest: it would deactivate the z/VM system with all its guests.",
	}
	if agent == Host {
		d.Short = "Fence agent for guests of a z/VM system whose partition is off"
		d.Long = "fence_ibmz_host asks the HMC about the partition that a node's z/VM system runs in. " +
			"It only reads: off and reboot succeed if that partition is off already, and on does nothing.\n\n" +
			"Use it as a second method, after fence_zvmip. Do not use it in an SSI cluster, where guests move."
	}
	return d
}
