//go:build linux && system

package commandtest

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// playbook gives the role a file. At last it gives it one that the cluster refuses, if the run asks for that.
const playbook = `- hosts: all
  gather_facts: false
  roles:
    - role: haobox
      haobox_config: "{{ lookup('file', 'new.xml') }}"
  tasks:
    - include_role: {name: haobox}
      vars:
        haobox_config: "{{ lookup('file', 'new.xml') | replace('<rm>', '<rm colour=\"red\">') }}"
      when: refused | default(false)
`

// TestAnsible runs the role with Debian's Ansible, on both nodes at once.
func TestAnsible(t *testing.T) {
	t.Parallel()
	n1, n2 := startToChange(t)
	dir := t.TempDir()
	hosts := map[string]any{}
	for _, n := range []changeable{n1, n2} {
		program := "#!/bin/sh\nexec env"
		for name, value := range n.Vars {
			program += " '" + name + "=" + value + "'"
		}
		n.Write("/haobox", program+" "+n.Command("haobox").Path+` "$@"`+"\n")
		hosts[n.Name] = map[string]string{
			"haobox_program": filepath.Join(n.Root, "haobox"), "ansible_connection": "local",
			"ansible_python_interpreter": "/usr/bin/python3",
		}
	}
	inventory, err := json.Marshal(map[string]any{"all": map[string]any{"hosts": hosts}})
	if err != nil {
		t.Fatal(err)
	}
	next := strings.NewReplacer(`<service name="a"/>`, "", ` config_version="1"`, "").Replace(twoToChange)
	for name, text := range map[string]string{"hosts.json": string(inventory), "play.yml": playbook, "new.xml": next} {
		err = os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	roles, err := filepath.Abs("../../../packaging/ansible")
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		option, says, version string
		changed               int
		fails                 bool
	}{
		{option: "--check", says: "this stops service:a", version: "1", changed: 2},
		{option: "-vvv", says: "this stops service:a", version: "2", changed: 1},
		{option: "--extra-vars={refused: true}", says: "colour", version: "2", fails: true},
	} {
		cmd := exec.Command("ansible-playbook", "-i", "hosts.json", tc.option, "play.yml")
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "HOME="+dir, "LC_ALL=C.UTF-8", "ANSIBLE_ROLES_PATH="+roles,
			"ANSIBLE_PIPELINING=1", "ANSIBLE_REMOTE_TEMP="+dir)
		b, err := cmd.CombinedOutput()
		out := string(b)
		if (err != nil) != tc.fails || strings.Count(out, " changed=1 ") != tc.changed ||
			strings.Count(out, " changed=0 ") != 2-tc.changed || !strings.Contains(out, tc.says) ||
			strings.Contains(out, "S3CRET") {
			t.Fatalf("%s: %v, want %d changed, %q and no password in:\n%s", tc.option, err, tc.changed, tc.says, out)
		}
		if got := inForce(n1, n2); !strings.Contains(got, `config_version="`+tc.version+`"`) {
			t.Fatalf("%s: want version %s:\n%s", tc.option, tc.version, got)
		}
	}
}
