//go:build linux && (integration || system)

package rgtools

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/exit"
)

const clusvcadmConf = `<cluster name="c" config_version="1"><clusternodes>
<clusternode name="lnxa" nodeid="1"/><clusternode name="lnxb" nodeid="2"/>
<clusternode name="off" nodeid="3"/></clusternodes>
<rm><failoverdomains>
  <failoverdomain name="b" ordered="1" nofailback="1">
    <failoverdomainnode name="lnxb" priority="1"/><failoverdomainnode name="lnxa" priority="2"/>
  </failoverdomain>
</failoverdomains>
<service name="web" autostart="0"/><service name="U" autostart="0"/><service name="both" autostart="0"/>
<service name="likes" autostart="0" domain="b"/>
<service name="only-a" autostart="0"><script name="only-a" file="/only-a"/></service>
<service name="why" autostart="0"><script name="why" file="/why"/></service>
<service name="crash" autostart="0"><script name="crash" file="/crash"/></service>
<service name="picky" autostart="0"><ocf name="picky" agent="site:picky"/></service>
<vm name="both" autostart="0" hypervisor="qemu"/><vm name="guest" autostart="0" hypervisor="qemu"/>
</rm></cluster>`

// request is a command line of clusvcadm, and what it must answer.
type request struct {
	args, out, err string
	exit           int
}

func (tc request) check(t *testing.T, n *cmdtest.Node) {
	t.Helper()
	env := n.Env(t)
	err := RunClusvcadm(t.Context(), env.Env, append([]string{"clusvcadm"}, strings.Fields(tc.args)...))
	exit := exit.Status(err, env.Stderr)
	if exit != tc.exit || env.Stdout.String() != tc.out || env.Stderr.String() != tc.err {
		t.Errorf("clusvcadm %s: exit %d, want %d\n%s%s", tc.args, exit, tc.exit,
			cmp.Diff(tc.out, env.Stdout.String()), cmp.Diff(tc.err, env.Stderr.String()))
	}
}

// TestTexts makes requests of a cluster, one after the other, on its node lnxa.
func TestTexts(t *testing.T) {
	t.Parallel()
	nodes := cmdtest.Nodes(t, clusvcadmConf, "lnxa", "lnxb", "off")
	for _, n := range nodes {
		n.Write("usr/bin/virsh", "#!/bin/sh\necho shut off\n")
		n.Write("only-a", "#!/bin/sh\n[ $1 != start ] || [ "+n.Name+" = lnxa ]\n")
		n.Write("usr/lib/ocf/resource.d/site/picky",
			"#!/bin/sh\n[ $1 != validate-all ] || { echo ocf-exit-reason:bad URL; exit 2; }\n")
		n.Write("why", "#!/bin/sh\n[ $1 != start ] || exit 1\n")
		n.Write("crash", "#!/bin/sh\n[ $1 != start ] || kill -9 $(cat "+n.Root+"/run/rgmanager.pid)\n")
	}
	startPair(nodes)
	nodes[0].Await("vm:guest (none) disabled", "clustat")
	long := strings.Repeat("x", 256)
	for _, tc := range []request{
		{args: "-e web",
			out: "Local machine trying to enable service:web...Success\nservice:web is now running on lnxa\n"},
		{args: "-e web", out: "Local machine trying to enable service:web...Service is already running\n"},
		{args: "-R web", out: "Local machine trying to restart service:web...Success\n"},
		{args: "-Z web", out: "Local machine freezing service:web...Success\n"},
		{args: "-U web", out: "Local machine unfreezing service:web...Success\n"},
		{args: "-c web", out: "Local machine convalescing service:web...Service is already running\n"},
		{args: "-r web -m lnxb",
			out: "Trying to relocate service:web to lnxb...Success\nservice:web is now running on lnxb\n"},
		{args: "-r web", out: "Trying to relocate service:web...Success\nservice:web is now running on lnxa\n"},
		{args: "-r web -m lnxb.example.org",
			out: "'lnxb.example.org' not in membership list\nClosest match: 'lnxb'\n" +
				"Trying to relocate service:web to lnxb...Success\nservice:web is now running on lnxb\n"},
		{args: "-M web -m lnxa", out: "Trying to migrate service:web to lnxa...Invalid operation for resource\n",
			exit: 248},
		{args: "-s web", out: "Local machine stopping service:web...Success\n"},
		{args: "-e web -m lnxb",
			out: "Member lnxb trying to enable service:web...Success\nservice:web is now running on lnxb\n"},
		{args: "-d web", out: "Local machine disabling service:web...Success\n"},
		{args: "-d x -e web",
			out: "Local machine trying to enable service:web...Success\nservice:web is now running on lnxa\n"},
		{args: "-n lnxb -e only-a", out: "Member lnxb trying to enable service:only-a...Success\n" +
			"Warning: service:only-a is now running on lnxa\n"},
		{args: "-F -e likes",
			out: "Local machine trying to enable service:likes...Success\nservice:likes is now running on lnxb\n"},
		{args: "-q -d likes"},
		{args: "-e likes",
			out: "Local machine trying to enable service:likes...Success\nservice:likes is now running on lnxa\n"},
		{args: "-M vm:guest", out: "Migration requires a target cluster member\n", exit: 1},
		{args: "-M vm:guest -m off", out: "'off' is offline\n", exit: 1},
		{args: "-e why", out: "Local machine trying to enable service:why...Failure\n",
			err: "lnxb: [script] script:why: start of /why failed (returned 1)\n", exit: 255},
		{args: "-q -e picky"},
		{args: "-q -r picky", exit: 239,
			err: "lnxb: [ocf] ocf:picky: validate-all of picky returned 2: bad URL; " +
				"clusvcadm --force skips this check\n"},
		{args: "-r picky --force",
			out: "Trying to relocate service:picky...Success\nservice:picky is now running on lnxb\n"},
		{args: "--force -R picky", out: "Local machine trying to restart service:picky...Success\n"},
		{args: "--force -e picky", err: "clusvcadm: --force works only with -r and -R\n", exit: 1},
		{args: "-e none", out: "Local machine trying to enable service:none...Service does not exist\n", exit: 252},
		{args: "-q -e U"},
		{args: "-r web -m lnx", out: "'lnx' not in membership list\nMore than one possible match for 'lnx' found\n",
			exit: 1},
		{args: "-r web -m zzz", out: "'zzz' not in membership list\nNo matches for 'zzz' found\n", exit: 1},
		{args: "-e web -F -m lnxb", err: "Cannot use '-F' with '-n' or '-m'\n", exit: 1},
		{args: "-m lnxb -F -e web", err: "Cannot use '-F' with '-n' or '-m'\n", exit: 1},
		{args: "-e " + long, out: "Local machine trying to enable service:" + long + "...",
			err: "clusvcadm: a service name must have 1 to 256 bytes\n", exit: 1},
		{args: "-d web more words", out: "Local machine disabling service:web...Success\n"},
		{args: "-d web -- -e", out: "Local machine disabling service:web...Success\n"},
		{args: "-dweb", out: "Local machine disabling service:web...Success\n"},
		{args: "-ZU web", out: "Local machine freezing service:U...Success\n"}, // as getopt(3) reads it
		{args: "-M web -F", out: "Migration requires a target cluster member\n", exit: 1},
		{args: "-e web -m zzz", out: "'zzz' not in membership list\nNo matches for 'zzz' found\n", exit: 1},
		{args: "web", out: clusvcadmUsage,
			err:  "clusvcadm: there is nothing to do: specify an operation, such as -e or -r\n",
			exit: 1},
		{args: "--enable web", out: clusvcadmUsage, err: "clusvcadm: unknown option '--enable'\n", exit: 1},
		{args: "-l", out: "Resource groups locked\n"},
		{args: "-S", out: "Resource groups locked\n"},
		{args: "-u -e web", out: "Resource groups unlocked\n"},
		{args: "-S", out: "Resource groups unlocked\n"},
		{args: "-h", out: clusvcadmUsage, exit: 1},
		{args: "", out: clusvcadmUsage, exit: 1},
		{args: "-d both", out: "Local machine disabling service:both...Success\n"},
		{args: "-m lnxb", out: clusvcadmUsage,
			err:  "clusvcadm: there is nothing to do: specify an operation, such as -e or -r\n",
			exit: 1},
		{args: "-x", out: clusvcadmUsage, err: "clusvcadm: unknown option '-x'\n", exit: 1},
		{args: "-e", out: clusvcadmUsage, err: "clusvcadm: option needs a value '-e'\n", exit: 1},
		{args: "--help", out: clusvcadmUsage},
		{args: "-e crash", out: "Local machine trying to enable service:crash...",
			err: "Error receiving reply!\nclusvcadm: read the daemon's answer: unexpected EOF\n", exit: 1},
	} {
		tc.check(t, nodes[0])
	}
}
