//go:build linux

package rgtools

// clusvcadmUsage has its texts in column 25, as the original.
const clusvcadmUsage = `usage: clusvcadm [command]

Resource Group Control Commands:
  -v                    Print the version
  -d <group>            Disable <group>: stop it, and keep it stopped
  -e <group>            Enable <group>: start it here
  -e <group> -F         Enable <group> on the node that its failover
                        domain prefers
  -e <group> -m <node>  Enable <group> on <node>; -n is the same
  -r <group> -m <node>  Relocate <group> to <node>; without -m to the
                        best other node
  -M <group> -m <node>  Migrate <group> to <node> while it runs
                        (virtual machines)
  -q                    Quiet: print nothing on standard output
  -R <group>            Restart <group> where it is
  --force               With -r or -R: do it even if an agent's
                        validate-all fails on the next node
  -s <group>            Stop <group> until the next member or service
                        transition, or until it is enabled
  -Z <group>            Freeze <group>: do not check, start or stop it
  -U <group>            Unfreeze (thaw) <group>
  -c <group>            Convalesce (repair) <group>: restart the
                        non-critical resources that failed
                        and were left stopped
  -h, -?                Show help

Resource Group Locking (for cluster Shutdown / Debugging):
  -l                    Lock: no group is started until unlocked
  -S                    Show whether groups are locked
  -u                    Unlock
`
