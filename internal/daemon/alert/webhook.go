package alert

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"time"
)

// minKey is the shortest key in bytes that the specification Standard Webhooks 1.0.0 allows.
const minKey = 24

// Sign returns the HTTP headers with which a receiver verifies a body, as Standard Webhooks 1.0.0 specifies them.
//
// keys holds one or more base64 keys, separated by single spaces. Each adds a signature, so that a receiver can change
// from an old key to a new one at any time. id identifies the message, and is the same in each attempt to deliver it.
// now is the time of this attempt.
func Sign(keys, id string, now time.Time, body []byte) (map[string]string, error) {
	var signatures []string
	for text := range strings.SplitSeq(keys, " ") {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, "whsec_"))
		if err != nil || len(key) < minKey {
			return nil,
				fmt.Errorf("its signing key must have at least %d bytes, in base64; "+
					`"openssl rand -base64 32" generates one`, minKey)
		}
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%d.%s", id, now.Unix(), body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	return map[string]string{"webhook-id": id, "webhook-timestamp": fmt.Sprint(now.Unix()),
		"webhook-signature": strings.Join(signatures, " ")}, nil
}
