package setup

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/edit"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/hypervisor/zvm"
	"github.com/haobox/haobox/internal/util/suggest"
	"github.com/haobox/haobox/platform/transport"
)

const (
	// smapiPort is the default of fence_zvmip(8).
	smapiPort = 44444
	// reachLimit bounds the first connection to z/VM, as login_timeout of fence_zvmip(8) does.
	reachLimit = 5 * time.Second
)

// Plan is what a person says about a new cluster.
type Plan struct {
	Options
	Name string
	// Agent is the fence agent, and Options.FenceArgs has its options. ZVM takes the place of Agent.
	Agent string
	ZVM   *ZVM
	// Password asks for the password of a user.
	Password func(of string) (string, error)
	// Trust returns nil if the person knows the certificate with this fingerprint as that of the host.
	Trust func(host, fingerprint string) error
}

// ZVM says how to reach the SMAPI server of z/VM.
type ZVM struct {
	// Hosts has HOST or HOST:PORT for each member of an SSI cluster, with commas.
	Hosts, User string
	// NoTLS sends the password in clear.
	NoTLS bool
	// CAFile has the authorities to trust in place of the system's.
	CAFile string
}

// Init makes this machine a cluster of one node, whose fencing is proven. It changes nothing before the fence
// device has answered. On a node of that cluster it does only what is left to do.
func (m Machine) Init(ctx context.Context, p Plan) (Result, error) {
	own, err := OwnConfig(m.Env)
	if err == nil && !p.NoStart {
		err = m.CanStart(ctx)
	}
	if err != nil {
		return Result{}, err
	}
	if z := p.ZVM; z != nil {
		args := []config.Arg{{Name: "ip", Value: z.Hosts}, {Name: "username", Value: z.User}}
		if z.NoTLS {
			args = append(args, config.Arg{Name: "disable_ssl", Value: "1"})
		}
		p.Agent, p.FenceArgs = zvm.IP, append(args, p.FenceArgs...)
	}
	if own != nil {
		return m.resume(ctx, p, own)
	}
	err = m.CheckVacant(ctx)
	if err != nil {
		return Result{}, err
	}
	f, name, err := m.firstFiles(ctx, p)
	if err == nil {
		err = m.TryOwn(ctx, f, name)
	}
	if err != nil {
		return Result{}, err
	}
	conf, err := f.Config()
	if err != nil {
		return Result{}, err
	}
	m.Sayf("writing the key and cluster.conf: node %s has the address %s", name, conf.Node(name).Address)
	_, err = m.NewKey(ctx, true)
	if err == nil {
		err = f.Write(m.Env)
	}
	if err != nil || p.NoStart {
		return ResultOf(conf, name, false), err
	}
	err = m.Start(ctx)
	if err != nil {
		if _, fault := m.Retreat(ctx, f); fault != nil {
			m.Sayf("could not take it all back: %v", fault)
		}
		return Result{}, err
	}
	return m.proveFirst(ctx, conf, name)
}

func (m Machine) proveFirst(ctx context.Context, conf *config.Config, name string) (Result, error) {
	m.Sayf("proving that %s can be fenced", name)
	return ResultOf(conf, name, true), Prove(ctx, m.Env, conf, name)
}

// resume completes an earlier Init with the same plan.
func (m Machine) resume(ctx context.Context, p Plan, own *config.Config) (Result, error) {
	hostname, err := m.Env.Hostname()
	if err != nil {
		return Result{}, fmt.Errorf("ask for the host name: %w", err)
	}
	node := own.Node(own.LocalNode(hostname))
	if own.Name != p.Name || node == nil {
		return Result{}, Taken(m.Env, own)
	}
	wanted := append([]config.Arg{{Name: "agent", Value: p.Agent}, {Name: "plug", Value: p.Guest}}, p.FenceArgs...)
	fits := func(d config.Device) bool {
		return !slices.ContainsFunc(wanted, func(a config.Arg) bool {
			return a.Value != "" && !config.Password("device", a.Name) &&
				!strings.EqualFold(valueOf(own.FenceOptions(d), a.Name), a.Value)
		})
	}
	if !slices.ContainsFunc(node.Devices(), fits) || p.Address != "" && p.Address != node.Address {
		return Result{}, fmt.Errorf(`cluster %s exists, with other settings: change them with "haobox config edit", `+
			`or begin again after "haobox destroy"`, own.Name)
	}
	m.Sayf("cluster %s exists already; its settings and its password stay", own.Name)
	if p.NoStart {
		return ResultOf(own, node.Name, false), nil
	}
	err = m.Start(ctx)
	if err != nil {
		return Result{}, err
	}
	return m.proveFirst(ctx, own, node.Name)
}

// firstFiles returns the files of the first node, without the key, and its name. It asks the person last.
func (m Machine) firstFiles(ctx context.Context, p Plan) (f Files, node string, err error) {
	e, err := m.Entry(ctx, p.Options, netip.Addr{})
	if err != nil {
		return f, "", err
	}
	agent, err := m.askAgent(ctx, p.Agent, e.FenceArgs)
	if err != nil {
		return f, "", err
	}
	takesGuest := func(o edit.Param) bool { return canonical(o.Name) == "plug" && o.Required }
	if p.givenGuest() == "" && !config.IsZVM(p.Agent) && !slices.ContainsFunc(agent.Params, takesGuest) {
		e.Guest = ""
	}
	_, _, err = firstConf(p.Name, p.Agent, e)
	if err != nil {
		return f, "", err
	}
	if p.ZVM != nil {
		trusted, err := m.reach(ctx, p)
		if err != nil {
			return f, "", err
		}
		if trusted != nil {
			f.Certificates = map[string][]byte{CAFile: trusted}
			e.FenceArgs = append(e.FenceArgs, config.Arg{Name: "ssl_ca", Value: CAFile})
		}
	}
	if needsPassword(agent, e.FenceArgs) {
		e.FenceArgs = append(e.FenceArgs, config.Arg{Name: "password"})
	}
	e.FenceArgs, err = AskPasswords(e.FenceArgs, p.Password)
	if err != nil {
		return f, "", err
	}
	doc, passwords, err := firstConf(p.Name, p.Agent, e)
	if err != nil {
		return f, "", err
	}
	f.Conf = doc.Bytes()
	f.Keep(passwords, m.Env.Clock.Now())
	return f, e.Name, nil
}

// Keep adds passwords to the secrets.
func (f *Files) Keep(passwords Passwords, now time.Time) {
	all := secrets.All{}
	maps.Copy(all, f.Secrets)
	for name, value := range passwords {
		all[name] = secrets.Entry{Value: value, Time: now.Unix()}
	}
	f.Secrets = all
}

// needsPassword reports whether args name a user, but no way to log in.
func needsPassword(agent edit.Agent, args []config.Arg) bool {
	return valueOf(args, "username") != "" &&
		slices.ContainsFunc(agent.Params, func(o edit.Param) bool { return canonical(o.Name) == "password" }) &&
		!slices.ContainsFunc(args, func(a config.Arg) bool {
			return strings.HasPrefix(a.Name, "passw") || a.Name == "identity_file"
		})
}

// AskPasswords returns args with a value for each password that has none.
func AskPasswords(args []config.Arg, ask func(of string) (string, error)) (_ []config.Arg, err error) {
	args = slices.Clone(args)
	for i, a := range args {
		if a.Value != "" || !config.Password("device", a.Name) {
			continue
		}
		what := a.Name
		if user := valueOf(args, "username"); user != "" {
			what += " of " + user
		}
		args[i].Value, err = ask(what)
		if err != nil {
			return nil, fmt.Errorf("read the %s: %w", what, err)
		}
	}
	return args, nil
}

// askAgent returns the description of a fence agent. It refuses options that the agent would ignore.
func (m Machine) askAgent(ctx context.Context, name string, args []config.Arg) (agent edit.Agent, err error) {
	if name == zvm.IP || name == zvm.IUCV {
		for _, o := range zvm.Options(name) {
			for _, spelling := range slices.Concat([]string{o.Name}, o.Deprecated, o.Aliases) {
				agent.Params = append(agent.Params, edit.Param{Name: spelling})
			}
		}
	} else {
		installed, file := edit.InstalledFenceAgents(m.Env), name
		if !path.IsAbs(name) {
			file = installed[name]
		}
		if file == "" {
			return agent, fmt.Errorf("the fence agent %s is not installed; the package fence-agents has most%s",
				name, suggest.Hint(name, append(slices.Sorted(maps.Keys(installed)), zvm.IP, zvm.IUCV)))
		}
		agent, err = edit.AskFenceAgent(ctx, m.Env, file)
		if err != nil {
			m.Sayf("the options cannot be checked: %v", err) // A script of one's own may have no metadata.
			return agent, nil
		}
	}
	var known []string
	for _, o := range agent.Params {
		known = append(known, o.Name)
	}
	for _, a := range args {
		if !slices.Contains(known, a.Name) {
			return agent, fmt.Errorf(`%s has no option %s; "ccs --lsfenceopts %[1]s" lists them%[3]s`,
				name, a.Name, suggest.Hint(a.Name, known))
		}
	}
	return agent, nil
}

// reach connects to each z/VM system before the password is asked for. It returns the certificates that the nodes
// must trust, or nil if those of the system do.
func (m Machine) reach(ctx context.Context, p Plan) (trusted []byte, err error) {
	scheme := "tls:"
	if p.ZVM.NoTLS {
		scheme = "tcp:"
	}
	if p.ZVM.CAFile != "" {
		trusted, err = m.Env.FS.ReadFile(p.ZVM.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read the certificates of --ca: %w", err)
		}
	}
	for host := range strings.SplitSeq(p.ZVM.Hosts, ",") {
		m.Sayf("connecting to z/VM at %s", host)
		endpoint := scheme + host
		if a, err := netip.ParseAddr(host); err == nil && a.Is6() {
			endpoint = scheme + "[" + host + "]"
		}
		if port := valueOf(p.FenceArgs, "ipport"); port != "" && !strings.Contains(host, ":") {
			endpoint += ":" + port
		}
		check := transport.ClientTLS{Insecure: valueOf(p.FenceArgs, "ssl_insecure") != ""}
		if p.ZVM.CAFile != "" {
			check.CAFile = m.Env.FS.Path(p.ZVM.CAFile)
		}
		_, err = certificateOf(ctx, endpoint, check)
		if errors.Is(err, transport.ErrUntrusted) && p.ZVM.CAFile == "" {
			var der []byte
			der, err = certificateOf(ctx, endpoint, transport.ClientTLS{Insecure: true})
			if err == nil {
				if refusal := p.Trust(host, fingerprint(der)); refusal != nil {
					return nil, refusal
				}
				trusted = append(trusted, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
			}
		}
		switch {
		case errors.Is(err, transport.ErrPlainServer), errors.Is(err, transport.ErrNoHandshake),
			errors.Is(err, transport.ErrSilentServer):
			return nil, fmt.Errorf("%s does not speak TLS: give its TLS port as --zvm HOST:PORT, "+
				"or allow with --no-tls that the password crosses the network in clear", host)
		case errors.As(err, new(*net.DNSError)):
			return nil, fmt.Errorf("found no address of %s: check --zvm HOST[:PORT], and the name service", host)
		case err != nil:
			return nil, fmt.Errorf("reach the SMAPI server of z/VM: %w; check --zvm HOST[:PORT]", err)
		}
	}
	return trusted, nil
}

// certificateOf connects to an endpoint, sends nothing, and returns the server's certificate if it has TLS.
func certificateOf(ctx context.Context, endpoint string, check transport.ClientTLS) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	dialer, err := transport.NewDialer(endpoint, transport.Defaults{Port: smapiPort}, check)
	if err != nil {
		return nil, err
	}
	conn, err := dialer.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if c, ok := conn.(*tls.Conn); ok {
		return c.ConnectionState().PeerCertificates[0].Raw, nil
	}
	return nil, nil
}

// fingerprint returns the SHA-256 of a certificate as "openssl x509 -fingerprint -sha256" prints it.
func fingerprint(der []byte) string {
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(der)), " ", ":")
}
