// This file has the options of the two fence agents for z/VM. They call SMAPI, z/VM's management API, whose server
// lists the permitted users and functions in the file VSMWORK1 AUTHLIST. An SSI cluster is a group of z/VM systems
// between which a guest can move, and the function SSI_Query lists its members. IUCV is z/VM's channel between guests.
//
// The options are compatible with those of earlier agents: the C agents, as the manual of the High Availability Option
// ("the manual") describes them, and the Python agent fence_zvmip of the project fence-agents.

package zvm

import (
	"slices"
	"strconv"

	"github.com/haobox/haobox/internal/agentproto"
)

// The names of the two agents.
const (
	// IUCV is fence_zvm: SMAPI over AF_IUCV, the guest's own name is its
	// credential.
	IUCV = "fence_zvm"
	// IP is fence_zvmip: SMAPI over TCP with user id and password.
	IP = "fence_zvmip"
)

// AllSystems is the option by which an administrator declares that a device names every z/VM system that can run
// its guests. It takes the place of an answer to SSI_Query, which many sites do not allow.
const AllSystems = "all_systems"

// DeclareAdvice says what to do about a device that cannot learn whether its z/VM is a member of an SSI cluster.
const DeclareAdvice = "set all_systems=1 if this one fence device names the only z/VM " +
	"system or all members of its SSI cluster, or allow SSI_Query in VSMWORK1 AUTHLIST"

// LikelyAdvice is DeclareAdvice for a device that has not reached z/VM yet, so that SSI_Query may still be allowed.
const LikelyAdvice = "unless the user may call SSI_Query, also set all_systems=1" +
	", with all members of an SSI cluster in one device"

// ServerGuest is the SMAPI server for IUCV in z/VM's default configuration.
const ServerGuest = "VSMREQIU"

// Options returns the options of an agent. Both agents accept the options of
// both, so that one set of device attributes fits either; what an agent has
// no use for is ignored and not in its metadata.
func Options(agent string) []agentproto.Option {
	out := slices.Clone(options)
	ignored := ipOnly
	if agent == IP {
		ignored = iucvOnly
	}
	for i := range out {
		o := &out[i]
		if slices.Contains(ignored, o.Name) {
			o.Ignored, o.Internal, o.Required = true, true, false
		}
		if agent == IUCV && o.Name == "ip" {
			o.Default, o.Required = ServerGuest, false
			o.Summary = "z/VM user ID of the SMAPI server for IUCV; for an SSI cluster, list all members, " +
				"separated by commas"
		}
	}
	return out
}

// ipOnly and iucvOnly are the options that only one of the agents uses.
var (
	ipOnly = []string{"ipport", "username", "password", "password_script", "password_file", "ssl", "ssl_secure",
		"ssl_insecure", "disable_ssl", "ssl_ca", agentproto.PinnedOption.Name, "inet4_only", "inet6_only",
		"gnutlscli_path", "tls1.0", "notls"}
	iucvOnly = []string{"zvmsys"}
)

// portOrUser returns the option that -u sets. It is the port in the Python agents, but the user id in table 7 of the
// manual of the High Availability Option. So a value that is not a port number is taken as the user id.
func portOrUser(spelling, value string) string {
	n, err := strconv.Atoi(value)
	isPort := err == nil && n >= 1 && n <= 65535
	if spelling == "-u" && !isPort {
		return "username"
	}
	return "ipport"
}

// options merges the manual's tables 6 and 7 with the options of the C agents and of the Python agent. Where they
// disagree on a name, a letter or a default, the Python agent wins. Each letter of Short is an option of its own.
var options = slices.Concat([]agentproto.Option{
	{Name: "action", Aliases: []string{"option"}, Long: "action", Short: "o", Arg: "action", Default: "reboot",
		Required: true,
		Summary:  "Action to perform"},
	{Name: "ip", Deprecated: []string{"ipaddr"}, Aliases: []string{"members"}, Long: "ip",
		OtherLong: []string{"ipaddr", "members"}, Short: "a", Arg: "ip", Required: true,
		Summary: "Address of the SMAPI server; for an SSI cluster, list all members, separated by commas"},
	{Name: "ipport", Long: "ipport", Short: "u", Arg: "port", Kind: agentproto.Integer, Default: "44444",
		Redirect: portOrUser,
		Summary:  "TCP port of the SMAPI server"},
	{Name: "username", Deprecated: []string{"login"}, Aliases: []string{"authuser"}, Long: "username", Short: "l",
		Arg: "name", Required: true,
		Summary: "User ID that is listed in the SMAPI server's AUTHLIST"},
	{Name: "password", Deprecated: []string{"passwd"}, Long: "password", Short: "p", Arg: "password",
		Summary: "Password of that user"},
	{Name: "password_script", Deprecated: []string{"passwd_script"}, Long: "password-script", Short: "S",
		Arg:     "script",
		Summary: "Command that prints the password; overrides password"},
	{Name: "password_file", Long: "password-file", Arg: "file",
		Summary: "File with the password in its first line; overrides password"},
	{Name: "plug", Deprecated: []string{"port"}, Aliases: []string{"target"}, Long: "plug",
		OtherLong: []string{"port"}, Short: "n", Arg: "id", Required: true,
		Summary: "z/VM user ID of the guest to fence"},
	{Name: "zvmsys", Aliases: []string{"zvm_sys"}, Long: "zvmsys", Arg: "system",
		Summary: "z/VM system of the SMAPI server; reserved, because Linux has no distributed IUCV"},
	{Name: "method", Long: "method", Short: "m", Arg: "method", Kind: agentproto.Select,
		Choices: []string{"onoff", "cycle"}, Default: "onoff",
		Summary: "How to reboot: onoff logs the guest off and on, and cycle uses Image_Recycle"},
	{Name: "force_time", Long: "force-time", Arg: "time", Default: "IMMED",
		Summary: "When to force the guest off: IMMED, WITHIN seconds, or BY hh:mm; " +
			"only IMMED is suitable for fencing"},
	{Name: "console", Long: "console", Kind: agentproto.Boolean,
		Summary: "Before forcing the guest off, send its console output to the SMAPI user's reader; " +
			"it may show why the guest hung"},
	{Name: "ssl", Long: "ssl", Short: "z", Kind: agentproto.Boolean, Default: "1",
		Summary: "Use TLS and verify the server's certificate"},
	{Name: "ssl_secure", Long: "ssl-secure", Kind: agentproto.Boolean,
		Summary: "Use TLS and verify the server's certificate, the same as ssl"},
	{Name: "ssl_insecure", Long: "ssl-insecure", Kind: agentproto.Boolean,
		Summary: "Use TLS without verifying the server's certificate"},
	{Name: "disable_ssl", Long: "disable-ssl", Kind: agentproto.Boolean,
		Summary: "Use plain TCP: the password crosses the network unencrypted"},
	{Name: "ssl_ca", Aliases: []string{"ca_file"}, Long: "ssl-ca", Arg: "file",
		Summary: "Trust the certificate authorities in this file instead of the system's"},
	agentproto.PinnedOption,
	{Name: "tls1.0", Kind: agentproto.Boolean, Internal: true, Ignored: true},
	{Name: "notls", Kind: agentproto.Boolean, Internal: true, Ignored: true},
	{Name: "inet4_only", Long: "inet4-only", Short: "4", Kind: agentproto.Boolean,
		Summary: "Use IPv4 addresses only"},
	{Name: "inet6_only", Long: "inet6-only", Short: "6", Kind: agentproto.Boolean,
		Summary: "Use IPv6 addresses only"},
	{Name: "missing_as_off", Long: "missing-as-off", Kind: agentproto.Boolean,
		Summary: "Treat a guest that does not exist as off, even if its name is only misspelt"},
	{Name: "verify_plug", Long: "verify-plug", Arg: "0|1|auto|device|addresses", Kind: agentproto.Select,
		Choices: []string{"auto", "0", "1", "device", "addresses"}, Default: "auto",
		Summary: "When to check that an inactive guest exists: auto for off and reboot, 1 also for status, 0 never; " +
			"device is like 0, but status fails for a running guest that the device could not prove off; " +
			"addresses is like auto, but status of a running guest needs an answer from each address"},
	{Name: AllSystems, Long: "all-systems", Kind: agentproto.Boolean,
		Summary: "Declare that ip names every z/VM system that can run the guest: a single system, " +
			"or all members of its SSI cluster; needed if the user may not call SSI_Query"},
	{Name: "ssi_unreachable", Long: "ssi-unreachable", Arg: "fail|ignore|down", Kind: agentproto.Select,
		Choices: []string{"fail", "ignore", "down"}, Default: "down",
		Summary: "What to do if an SSI member does not answer: fail, ignore it, or continue if z/VM reports that it " +
			"is down"},
	{Name: "nodename_as_plug", Long: "nodename-as-plug", Kind: agentproto.Boolean,
		Summary: "Use nodename as the guest's name if no plug is given"},
	{Name: "nodename", Aliases: []string{"node"}, Long: "nodename", Arg: "name", Internal: true, Ignored: true},
	{Name: "delay", Long: "delay", Arg: "seconds", Kind: agentproto.Seconds, Default: "0",
		Summary: "Wait this long before off and reboot"},
	{Name: "login_timeout", Long: "login-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "5",
		Summary: "Time limit for connecting, including the TLS handshake"},
	{Name: "shell_timeout", Long: "shell-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "5",
		Summary: "Time limit for one SMAPI request and its response"},
	{Name: "power_timeout", Long: "power-timeout", Arg: "seconds", Kind: agentproto.Seconds, Default: "20",
		Summary: "Time limit for the guest to log off, and again for it to log on"},
	{Name: "power_wait", Long: "power-wait", Arg: "seconds", Kind: agentproto.Seconds, Default: "0",
		Summary: "Wait this long after each accepted off and on"},
	{Name: "stonith_status_sleep", Long: "stonith-status-sleep", Arg: "seconds",
		Kind: agentproto.Seconds, Default: "1",
		Summary: "Longest pause between two status polls; the first pauses are shorter"},
	{Name: "retry_on", Long: "retry-on", Arg: "attempts", Kind: agentproto.Integer, Default: "1",
		Summary: "How many times to retry logging the guest on"},
	{Name: "skip_wait_on", Long: "skip-wait-on", Kind: agentproto.Boolean,
		Summary: "Finish a reboot as soon as z/VM has accepted the logon"},
	{Name: "disable_timeout", Long: "disable-timeout", Arg: "true/false", Kind: agentproto.Boolean,
		Summary: "Leave timeouts to the caller (default true under pacemaker-fenced)"},
	{Name: "timeout", Long: "timeout", Short: "Tt", Arg: "seconds", Kind: agentproto.Seconds, Internal: true,
		Ignored: true,
		Summary: "Accepted for compatibility, and ignored"},
	{Name: "separator", Long: "separator", Short: "C", Arg: "char", Default: ",",
		Summary: "Separator in the output of list and list-status"},
	{Name: "plug_separator", Long: "plug-separator", Arg: "char", Default: ",",
		Summary: "Separator between several guests in plug"},
}, agentproto.CallerOptions, agentproto.LogOptions, []agentproto.Option{
	{Name: "gnutlscli_path", Long: "gnutlscli-path", Arg: "path", Default: "/usr/bin/gnutls-cli", Ignored: true,
		Summary: "Accepted and ignored: TLS is built in"},
}, agentproto.HelpOptions)
