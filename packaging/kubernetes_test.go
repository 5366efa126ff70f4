package packaging

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"
)

var validator = flag.String("validator", "", "the `path` of kubectl-validate")

// validate checks a manifest against the schemas that kubectl-validate has for a version of Kubernetes.
func validate(t *testing.T, kubernetes, manifest string) (string, error) {
	t.Helper()
	if *validator == "" {
		t.Skip("make test SUITE=kubernetes runs it, because the validator takes minutes to compile")
	}
	path := filepath.Join(t.TempDir(), "manifest.yaml")
	assert.NilError(t, os.WriteFile(path, []byte(manifest), 0o600))
	cmd := exec.Command(*validator, "--version", kubernetes, path)
	cmd.Env = []string{"KUBECONFIG=" + os.DevNull} // otherwise it asks the user's cluster for the schemas
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestKubernetesSchemasAcceptTheManifest(t *testing.T) {
	for _, kubernetes := range []string{"1.25", "1.30"} {
		out, err := validate(t, kubernetes, read(t, "kubernetes.yaml"))
		assert.Check(t, err, "%s: %s", kubernetes, out)
	}
}

func TestKubernetesSchemasRejectABrokenManifest(t *testing.T) {
	manifest := read(t, "kubernetes.yaml")
	for _, c := range []struct{ right, wrong, cause string }{
		{"  selector:\n    matchLabels: {app.kubernetes.io/name: queend}\n  template:", "  template:", "spec.selector: Required value"},
		{"publishNotReadyAddresses: true", "publishNotReadyAddresses: always", "spec.publishNotReadyAddresses"},
		{"apiVersion: policy/v1", "apiVersion: policy/v1beta1", "policy/v1beta1"},
		{"replicas: 3", "replicas: three", "spec.replicas"},
		{"readOnlyRootFilesystem:", "readOnlyRootFileSystem:", "readOnlyRootFileSystem"},
	} {
		out, err := validate(t, "1.30", strings.Replace(manifest, c.right, c.wrong, 1))
		assert.Check(t, err != nil, "it accepts %q in place of %q", c.wrong, c.right)
		assert.Check(t, cmp.Contains(out, c.cause))
	}
}
