// Package wire defines the protocol between the host and the init program of an emulated guest. The guest finds a Plan
// in its initial file system, and answers with Frames, one JSON object per line, on the virtio port named Port.
package wire

import "time"

// PlanFile is where the guest finds its Plan.
const PlanFile = "/vm-plan.json"

// Port is the name of the virtio serial port that carries the Frames.
const Port = "haobox.vm"

// Plan is what a guest does between its start and its power off.
type Plan struct {
	// Modules are the paths, in the guest, of the kernel modules to load, in order.
	Modules []string
	// Commands run one after the other.
	Commands []Command
}

// Command is a program to run in the guest as root.
type Command struct {
	// Args is the argument vector; Args[0] is a path in the guest, or a name
	// found in its PATH.
	Args []string
	// Dir is the working directory; "" is /.
	Dir string
	// Env is added to the guest's environment as KEY=value.
	Env []string
	// Limit is how long the command may run. It must be positive.
	Limit time.Duration
}

// Frame is one message from the guest.
type Frame struct {
	// Kind is one of the constants below.
	Kind string
	// Command is the index of the command that it is about.
	Command int `json:",omitempty"`
	// Data is what the command printed.
	Data []byte `json:",omitempty"`
	// Code is the exit status, or 128 + the number of the signal that ended it.
	Code int `json:",omitempty"`
	// TimedOut says that Command.Limit ended it.
	TimedOut bool `json:",omitempty"`
	// Elapsed is the run time as the guest saw it.
	Elapsed time.Duration `json:",omitempty"`
	// Text explains a fault.
	Text string `json:",omitempty"`
}

// The kinds of Frame.
const (
	// Ready says that the modules are loaded, and that the commands follow. Text is the kernel's release.
	Ready = "ready"
	// Stdout and Stderr carry Data.
	Stdout, Stderr = "stdout", "stderr"
	// Exit says that a command has ended. It carries Code, TimedOut and Elapsed, and Text after a fault.
	Exit = "exit"
	// Fault says that the guest cannot go on. Text says why.
	Fault = "fault"
	// Done says that all commands have ended, so the host may kill the emulator.
	Done = "done"
)
