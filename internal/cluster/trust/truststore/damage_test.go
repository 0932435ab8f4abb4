package truststore

import (
	"testing"

	"github.com/haobox/haobox/platform/host"
)

func TestInviterCertificate_IsReplacedAfterDamage(t *testing.T) {
	t.Parallel()
	files := host.NewFS(t.TempDir())
	for i, damage := range []func() error{
		func() error { return nil },
		func() error { return files.Remove(inviteDir + "/privkey.pem") },
		func() error { return files.WriteFile(inviteDir+"/cacert.pem", nil, 0o644) },
	} {
		if err := damage(); err != nil {
			t.Fatal(err)
		}
		if _, err := InviterCertificate(files); err != nil {
			t.Fatalf("after damage %d: %v", i, err)
		}
	}
}

// TestInviterCertificate_Lasts: open invitations depend on it, so an error of the disk must not replace it.
func TestInviterCertificate_Lasts(t *testing.T) {
	t.Parallel()
	files := host.NewFS(t.TempDir())
	token := NewToken(must(InviterCertificate(files)).Certificate[0], "secret")
	if _, err := InviterCertificate(faulty{files, "read", "privkey.pem"}); err == nil {
		t.Error("a key that cannot be read causes no error")
	}
	if !token.From(must(InviterCertificate(files)).Certificate[0]) {
		t.Error("the certificate was replaced")
	}
}
