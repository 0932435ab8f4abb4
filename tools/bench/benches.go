package main

import "path/filepath"

// The user of the simulated z/VM.
const (
	user     = "CMANAGER"
	password = "SECRET"
)

// theirZVMAgent is the Python agent of Debian's fence-agents.
const theirZVMAgent = "/usr/sbin/fence_zvmip"

// theirHMCAgent is the Python fence_ibmz of the same package.
const theirHMCAgent = "/usr/sbin/fence_ibmz"

// hmcConfig gives the simulated z/VM an HMC.
const hmcConfig = `hmc:
  listen: tls:127.0.0.1:0
  users: {name: ` + user + `, password: ` + password + `}
  cpcs: {name: CPC1, lpars: [LP1, LP2]}
`

// theirIPAgent is the shell agent of Debian's resource-agents.
const theirIPAgent = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2"

// benches returns the pairs of commands that are compared: one of ours, and its counterpart from Debian. links is the
// folder of our commands. quickPort belongs to a simulated z/VM that acts at once. slowPort belongs to one with the
// delays of a real z/VM, where much of the wall time is z/VM's own.
func benches(links, quickPort, slowPort string, hmc *server) []bench {
	ours := filepath.Join(links, "fence_zvmip")
	// Before each run of a fence agent, the guest is switched on.
	agent := func(name, port, action string) bench {
		args := func(program, action string) []string {
			return []string{program, "-a", "127.0.0.1", "-u", port, "-l", user, "-p", password, "--disable-ssl", "-n",
				"CNODE1", "-o", action}
		}
		return bench{
			name: name, before: args(ours, "on"), ours: args(ours, action), other: args(theirZVMAgent, action),
		}
	}
	// The address is on the interface v0 of a network namespace. At a start, our agent spends 0.06 s there asking
	// whether another machine has the address, and uses no processor meanwhile. before is a command that prepares v0.
	const address, instance = "192.0.2.9", "OCF_RESOURCE_INSTANCE=vip"
	ipAgent := func(name, action string, before ...string) bench {
		return bench{name: name, before: before, net: true,
			ours: []string{filepath.Join(links, "ip"), action}, other: []string{theirIPAgent, action},
			env: []string{instance, "OCF_ROOT=/usr/lib/ocf", "OCF_RESKEY_address=" + address + "/24",
				"OCF_RESKEY_ip=" + address, "OCF_RESKEY_cidr_netmask=24", "OCF_RESKEY_nic=v0",
				"OCF_RESKEY_CRM_meta_interval=10000"}}
	}
	// Both agents verify the HMC's certificate.
	hmcStatus := func(program string) []string {
		return []string{program, "-a", "localhost", "-u", hmc.hmcPort, "-l", user, "-p", password, "-n", "CPC1/LP1",
			"-o", "status"}
	}
	return []bench{
		{name: "metadata", ours: []string{ours, "-o", "metadata"}, other: []string{theirZVMAgent, "-o", "metadata"}},
		agent("status", quickPort, "status"),
		agent("list", quickPort, "list"),
		agent("off", quickPort, "off"),
		agent("reboot", quickPort, "reboot"),
		agent("off_slow_zvm", slowPort, "off"),
		agent("reboot_slow_zvm", slowPort, "reboot"),
		{name: "ibmz_status", ours: append(hmcStatus(filepath.Join(links, "fence_ibmz")), "--ssl-ca", hmc.cert),
			other: hmcStatus(theirHMCAgent), env: []string{"REQUESTS_CA_BUNDLE=" + hmc.cert}},
		ipAgent("ip_metadata", "meta-data"),
		ipAgent("ip_status", "monitor", "ip", "address", "replace", address+"/24", "dev", "v0"),
		ipAgent("ip_start", "start", "ip", "address", "flush", "dev", "v0", "to", address),
	}
}
