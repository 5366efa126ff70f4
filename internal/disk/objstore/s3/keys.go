package s3

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Keys are the credentials that sign a request.
type Keys struct {
	ID, Secret string
	Token      string // only temporary credentials have one
}

// RoleKeys returns a source of the keys of the machine's role, which renews them before they expire. The variables
// of the process select the role of a Kubernetes service account or of a container, and otherwise it is that of the
// EC2 instance.
func RoleKeys() func(context.Context) (Keys, error) {
	transport := newTransport()
	transport.Proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Scheme != "https" {
			return nil, nil // a service on this machine, whose keys a proxy must not see
		}
		return http.ProxyFromEnvironment(r)
	}
	role := credentials.New(&credentials.IAM{Client: &http.Client{Transport: transport, Timeout: connectTimeout}})
	return func(ctx context.Context) (Keys, error) {
		v, err := role.GetWithContext(&credentials.CredContext{Context: ctx})
		if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
			err = errors.New("the response has none")
		}
		if err != nil {
			text := "the machine's role (QUEEN_OBJECT_USE_ROLE) gives no credentials: " + err.Error()
			return Keys{}, errors.New(plain(text, Keys{}))
		}
		return Keys{v.AccessKeyID, v.SecretAccessKey, v.SessionToken}, nil
	}
}
