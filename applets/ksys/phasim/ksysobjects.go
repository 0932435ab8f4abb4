// This file simulates the commands of ksysmgr that build a configuration: sites, HMCs, hosts and host groups. ksysmgr
// is the command line of KSYS, the controller of IBM's VM Recovery Manager. A host is a Power server, an HMC is the
// console that manages it, and a VIOS is a partition that gives its virtual machines their disks.
//
// A ksysCall is one command "ksysmgr ACTION CLASS [NAME] [KEY=VALUE...]", and its methods return the command's output.
// k.w is the simulated world, and k.w.Ksys has the configured objects by class and name. Each object is a map of its
// attributes, so a change to an object that was looked up changes the configuration.

package phasim

import (
	"fmt"
	"slices"
	"strings"
)

// Each host that is added turns out to have this many VIOS and virtual machines. They are numbered across all hosts,
// so that their names are those in docs/guides/ksys.md: VIOS1, VM1 and so on.
const (
	viosPerHost = 2
	vmsPerHost  = 3
)

// sharedDisks are the disks that all VIOS see.
var sharedDisks = []string{"DISK_UUID1", "DISK_UUID2", "DISK_UUID3", "DISK_UUID4"}

// add creates the object with the attributes of the command line.
func (k *ksysCall) add() (string, error) {
	if _, exists := k.w.Ksys[k.class][k.name]; exists {
		return "", refusal(ksysFailed, "%s %s already exists", k.classTitle(), k.name)
	}
	if site := k.attrs["site"]; site != "" {
		if _, err := k.w.Ksys.find("site", site); err != nil {
			return "", err
		}
	}
	k.w.Ksys.put(k.class, k.name, k.attrs)
	return k.done("added"), nil
}

func (k *ksysCall) addSnapshot() (string, error) {
	k.name = fmt.Sprintf("snapshot%d", len(k.w.Ksys["snapshot"])+1)
	k.attrs["time"] = k.w.Clock().Format("2006-01-02_15:04:05")
	return k.add()
}

// addSite adds the home site or the backup site of a cluster for disaster recovery.
func (k *ksysCall) addSite() (string, error) {
	ksysCluster, _ := k.cluster() // A cluster that cannot be read is not of type DR either.
	if ksysCluster.Type != "DR" {
		return "", refusal(ksysFailed, "Only a ksyscluster of type DR has sites")
	}
	if k.attrs["sitetype"] == "active" { // That is the word of older releases.
		k.attrs["sitetype"] = "home"
	}
	if others := k.w.Ksys.where("site", "sitetype", k.attrs["sitetype"]); len(others) > 0 {
		return "", refusal(ksysFailed, "The %s site is already %s", k.attrs["sitetype"], others[0])
	}
	return k.add()
}

// addHost adds a host with its VIOS and virtual machines. KSYS reaches a host through an HMC of the same site.
func (k *ksysCall) addHost() (string, error) {
	config := k.w.Ksys
	if len(config.where("hmc", "site", k.attrs["site"])) == 0 {
		return "", refusal(ksysNotFound, "No hmc found that manages host %s", k.name)
	}
	out, err := k.add()
	if err != nil {
		return "", err
	}
	for class, count := range map[string]int{"vios": viosPerHost, "vm": vmsPerHost} {
		for range count {
			name := fmt.Sprint(strings.ToUpper(class), len(config[class])+1)
			config.put(class, name, KsysObject{"host": k.name, "managed": "yes"})
		}
	}
	return out, nil
}

// pairHosts makes a host of the other site the backup of a host.
func (k *ksysCall) pairHosts() (string, error) {
	hosts, err := k.w.Ksys.findAll("host", k.name+","+k.attrs["pair"])
	if err != nil {
		return "", err
	}
	if len(hosts) != 2 || hosts[0]["site"] == hosts[1]["site"] {
		return "", refusal(ksysFailed, "A pair needs one host at each site")
	}
	hosts[0]["pair"], hosts[1]["pair"] = k.attrs["pair"], k.name
	return k.done("paired with " + k.attrs["pair"]), nil
}

// freeDisks returns the shared disks that no host group uses.
func (k KsysConfig) freeDisks() []string {
	return slices.DeleteFunc(slices.Clone(sharedDisks), func(disk string) bool {
		return len(k.where("host_group", "ha_disk", disk))+len(k.where("host_group", "repo_disk", disk)) > 0
	})
}

func (k *ksysCall) queryDisks() (out string, err error) {
	if _, err := k.w.Ksys.findAll("vios", k.attrs["vios"]); err != nil {
		return "", err
	}
	for _, disk := range k.w.Ksys.freeDisks() {
		out += ksysmgrRow("UUID", disk)
	}
	return out, nil
}

// addHostGroup groups hosts that are in no group yet. Each of its disks must be free.
func (k *ksysCall) addHostGroup() (string, error) {
	hosts, err := k.w.Ksys.findAll("host", k.attrs["hosts"])
	if err != nil {
		return "", err
	}
	for _, host := range hosts {
		if group := host["host_group"]; group != "" {
			return "", refusal(ksysFailed, "One of the hosts is already in host group %s", group)
		}
	}
	free := k.w.Ksys.freeDisks()
	for _, disk := range []string{k.attrs["ha_disk"], k.attrs["repo_disk"]} {
		if disk != "" && !slices.Contains(free, disk) {
			return "", refusal(ksysNotFound, "No free shared disk %s found", disk)
		}
		free = slices.DeleteFunc(free, func(d string) bool { return d == disk }) // The two disks must differ.
	}
	out, err := k.add()
	if err != nil {
		return "", err
	}
	for _, host := range hosts {
		host["host_group"] = k.name
	}
	return out, nil
}

// deleteHostGroup removes a host group and frees its hosts. A test can make it fail with the injected fault "clmgr
// fail", which it shares with the commands of clmgr.
func (k *ksysCall) deleteHostGroup() (string, error) {
	if _, ok := k.w.faultOf(k.node, "clmgr fail", "delete host_group"); ok {
		return "", refusal(ksysFailed, "the host group is in use")
	}
	config := k.w.Ksys
	if _, err := config.find(k.class, k.name); err != nil {
		return "", err
	}
	for _, host := range config.where("host", "host_group", k.name) {
		delete(config["host"][host], "host_group")
	}
	delete(config[k.class], k.name)
	return k.done("removed"), nil
}

// manage carries out the actions manage and unmanage for a comma-separated list of names.
func (k *ksysCall) manage() (string, error) {
	objects, err := k.w.Ksys.findAll(k.class, k.name)
	if err != nil {
		return "", err
	}
	for _, o := range objects {
		o["managed"] = "yes"
		if k.action == "unmanage" {
			o["managed"] = "no"
		}
	}
	return k.done(k.action + "d"), nil
}

func (k *ksysCall) modifyVM() (string, error) {
	vm, err := k.w.Ksys.find(k.class, k.name)
	if err != nil {
		return "", err
	}
	if vm["managed"] != "yes" {
		return "", refusal(ksysFailed, "The virtual machine %s is not managed", k.name)
	}
	vm["ha_monitor"] = k.attrs["ha_monitor"]
	return k.done("modified"), nil
}

// modifySystem replaces the global settings, which are kept as one object named KSYS.
func (k *ksysCall) modifySystem() (string, error) {
	k.name = "KSYS"
	k.w.Ksys.put(k.class, k.name, k.attrs)
	return k.done("modified"), nil
}

// discover lists the managed virtual machines of a host group or of a site.
func (k *ksysCall) discover() (out string, err error) {
	config := k.w.Ksys
	o, err := config.find(k.class, k.name)
	if err != nil {
		return "", err
	}
	// A host names its site and its host group in attributes that are called like those classes.
	hosts := config.where("host", k.class, k.name)
	if len(hosts) == 0 {
		return "", refusal(ksysFailed, "%s %s has no hosts", k.classTitle(), k.name)
	}
	for _, name := range config.where("vm", "managed", "yes") {
		if host := config["vm"][name]["host"]; slices.Contains(hosts, host) {
			out += fmt.Sprintf("Discovered %s on host %s\n", name, host)
		}
	}
	o["state"] = "discovered"
	return out + k.done("discovered"), nil
}

// verify checks what discover has found. For disaster recovery, each host needs a backup, and each site a storage
// agent.
func (k *ksysCall) verify() (string, error) {
	config := k.w.Ksys
	o, err := config.find(k.class, k.name)
	if err != nil {
		return "", err
	}
	if o["state"] == "" {
		return "", refusal(ksysFailed, "%s %s has not been discovered", k.classTitle(), k.name)
	}
	for _, name := range config.where("host", k.class, k.name) {
		if host := config["host"][name]; host["site"] != "" && host["pair"] == "" {
			return "", refusal(ksysFailed, "Host %s is not paired", name)
		}
	}
	for _, site := range config.names("site") {
		if len(config.where("storage_agent", "site", site)) == 0 {
			return "", refusal(ksysFailed, "Site %s has no storage agent", site)
		}
	}
	o["state"] = "verified"
	return k.done("verified"), nil
}
