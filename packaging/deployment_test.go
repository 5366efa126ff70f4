package packaging

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"
	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/api/wire"
	"queend/client"
	"queend/internal/auth"
	"queend/test/harness"
)

// container is how a deployment file runs the image.
type container struct{ args, env []string }

// pod is one member of a deployment.
type pod struct {
	host          string
	prepare, main container
}

const deployedSecret = "5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a"

func TestTheComposeFileFoundsOneCluster(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Command, Volumes []string
			Environment      map[string]string
			DependsOn        map[string]any `yaml:"depends_on"`
		}
	}
	if err := yaml.Unmarshal([]byte(read(t, "compose.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	containerOf := func(name string, i int) container {
		service := file.Services[name]
		if fmt.Sprint(service.Volumes) != fmt.Sprintf("[data-%d:/queen-data /tmp]", i) {
			t.Errorf("%s has the volumes %v", name, service.Volumes)
		}
		c := container{args: service.Command}
		for name, value := range service.Environment {
			c.env = append(c.env, name+"="+os.Expand(value, func(string) string { return deployedSecret }))
		}
		return c
	}
	var pods []pod
	for i := range 3 {
		host := fmt.Sprint("queend-", i)
		for before := range file.Services[host].DependsOn {
			pods = append(pods, pod{host, containerOf(before, i), containerOf(host, i)})
		}
	}
	checkDeployment(t, pods, "/health", "/metrics")
}

func TestTheStatefulSetFoundsOneCluster(t *testing.T) {
	type probe struct {
		HTTPGet struct{ Path string } `yaml:"httpGet"`
	}
	type spec struct {
		Args      []string
		Env       []struct{ Name, Value string }
		Readiness probe `yaml:"readinessProbe"`
		Liveness  probe `yaml:"livenessProbe"`
	}
	var set struct {
		Metadata struct{ Name string }
		Spec     struct {
			Service  string `yaml:"serviceName"`
			Replicas int
			Update   struct{ Type string } `yaml:"updateStrategy"`
			Template struct {
				Spec struct {
					Init       []spec `yaml:"initContainers"`
					Containers []spec
				}
			}
		}
	}
	documents := strings.Split(read(t, "kubernetes.yaml"), "\n---\n")
	if err := yaml.Unmarshal([]byte(documents[len(documents)-1]), &set); err != nil {
		t.Fatal(err)
	}
	assert.Equal(t, set.Spec.Update.Type, "OnDelete") // a rolling update would ignore the disruption budget
	prepare, main := set.Spec.Template.Spec.Init[0], set.Spec.Template.Spec.Containers[0]
	var pods []pod
	for i := range set.Spec.Replicas {
		name := fmt.Sprint(set.Metadata.Name, "-", i)
		provided := map[string]string{"POD_NAME": name, "QUEEN_RAFT_TOKEN": deployedSecret,
			"JWT_SECRET": deployedSecret}
		containerOf := func(s spec) (c container) {
			for _, v := range s.Env {
				c.env = append(c.env, v.Name+"="+v.Value+provided[v.Name])
			}
			for _, arg := range s.Args {
				c.args = append(c.args, strings.ReplaceAll(arg, "$(POD_NAME)", name))
			}
			return c
		}
		pods = append(pods, pod{name + "." + set.Spec.Service, containerOf(prepare), containerOf(main)})
	}
	assert.Assert(t, cmp.Regexp(`JWT_ENABLED +true`, settingsInImage(t, pods[0].main.env...)))
	checkDeployment(t, pods, main.Readiness.HTTPGet.Path, main.Liveness.HTTPGet.Path)
}

// settingsInImage returns what queend config prints with the variables of the image, and then those of env.
func settingsInImage(t *testing.T, env ...string) string {
	t.Helper()
	cmd := exec.Command(queend(t), "config", "-data", ".") // a member's directory must not be empty
	for _, m := range regexp.MustCompile(`(?m)^ENV (.+)$`).FindAllStringSubmatch(read(t, "Dockerfile"), -1) {
		cmd.Env = append(cmd.Env, m[1])
	}
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	return fmt.Sprintln(string(out), err)
}

func TestTheImageAsksForTokensOrAnAddress(t *testing.T) {
	assert.Assert(t, cmp.Regexp(`(?s)JWT_SECRET.*QUEEN_BIND_ADDR.*exit status 2`, settingsInImage(t)))
}

// checkDeployment runs the pods as processes, through a first start and the loss of the first volume.
func checkDeployment(t *testing.T, pods []pod, readiness, liveness string) {
	if runtime.GOOS != "linux" {
		t.Skip("it needs several loopback addresses")
	}
	t.Parallel()
	if len(pods) != 3 {
		t.Fatalf("%d members", len(pods))
	}
	assert.Assert(t, cmp.Regexp(`QUEEN_BIND_ADDR +0.0.0.0`, settingsInImage(t, pods[0].main.env...)))
	d := deployment{t: t, pods: pods, dir: t.TempDir(), network: fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250)), ends: map[int]func(){}}
	t.Cleanup(func() { d.kill(0, 1, 2) })
	d.wipe(0, 1, 2)
	ready := func() (id string) {
		d.await("all are ready voters", func() bool {
			for i := range pods {
				view, err := d.client(i).Cluster(t.Context())
				if err != nil || view.Spare != 1 || len(view.Members) != 3 || d.status(i, readiness) != http.StatusOK {
					return false
				}
				id = wire.OrZero(view.ID)
			}
			return true
		})
		return id
	}

	d.start(1)
	d.await("a member without a cluster is alive", func() bool { return d.status(1, liveness) == http.StatusOK })
	d.await("it is not ready", func() bool { return d.status(1, readiness) == http.StatusServiceUnavailable })
	d.start(0, 2)
	founded := ready()
	if _, err := d.client(0).Push(t.Context(), []client.Item{{Queue: "q", Payload: []byte("1")}}); err != nil {
		t.Fatal(err)
	}
	d.await("all have the message", func() bool {
		view, err := d.client(0).Cluster(t.Context())
		return err == nil && view.Members[0].Lag+view.Members[1].Lag+view.Members[2].Lag == 0
	})

	d.kill(0, 1, 2)
	d.wipe(0)
	d.start(0)
	d.await("the first member waits for the others", func() bool { return strings.Contains(read(t, d.data(0)+".log"), "waiting to hear from") })
	d.start(1, 2)
	if id := ready(); id != founded {
		t.Errorf("the cluster %s has become %s", founded, id)
	}
	if messages, err := d.client(0).Messages(t.Context(), "q", "", "", 9); len(messages) != 1 {
		t.Errorf("%d messages are left (%v)", len(messages), err)
	}
}

// deployment gives each pod a loopback address in place of its host name and its network.
type deployment struct {
	t            *testing.T
	pods         []pod
	dir, network string
	ends         map[int]func()
}

func (d *deployment) ip(i int) string   { return fmt.Sprint(d.network, i+1) }
func (d *deployment) url(i int) string  { return "http://" + d.ip(i) + ":16632" }
func (d *deployment) data(i int) string { return filepath.Join(d.dir, fmt.Sprint("data-", i)) }

// wipe leaves what a new volume has.
func (d *deployment) wipe(pods ...int) {
	for _, i := range pods {
		if err := errors.Join(os.RemoveAll(d.data(i)), os.MkdirAll(filepath.Join(d.data(i), "lost+found"), 0o700)); err != nil {
			d.t.Fatal(err)
		}
	}
}

// start runs the containers of each pod in order.
func (d *deployment) start(pods ...int) {
	program := queend(d.t)
	for _, i := range pods {
		log, err := os.Create(d.data(i) + ".log")
		if err != nil {
			d.t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		run := func(c container) error {
			cmd := exec.CommandContext(ctx, program, d.localize(i, c.args)...)
			cmd.Env = append(d.localize(i, c.env), "QUEEN_DATA_DIR="+d.data(i), "QUEEN_BIND_ADDR="+d.ip(i), "PORT=16632", "QUEEN_DISK_HIGH_PCT=99")
			cmd.Stdout, cmd.Stderr = log, log
			return cmd.Run()
		}
		ended := make(chan error, 1)
		go func() {
			err := run(d.pods[i].prepare)
			if err == nil {
				err = run(d.pods[i].main)
			}
			if ctx.Err() == nil {
				d.t.Errorf("member %d has ended: %v", i, err)
			}
			ended <- log.Close()
		}()
		d.ends[i] = func() {
			cancel()
			if err := <-ended; err != nil || d.t.Failed() {
				d.t.Errorf("member %d: %v\n%s", i, err, read(d.t, log.Name()))
			}
		}
	}
}

func (d *deployment) localize(self int, words []string) (local []string) {
	pairs := []string{"0.0.0.0", d.ip(self)}
	for i, p := range d.pods {
		pairs = append(pairs, p.host+":", d.ip(i)+":")
	}
	for _, word := range words {
		local = append(local, strings.NewReplacer(pairs...).Replace(word))
	}
	return local
}

func (d *deployment) kill(pods ...int) {
	for _, i := range pods {
		if end := d.ends[i]; end != nil {
			delete(d.ends, i)
			end()
		}
	}
}

func (d *deployment) client(i int) *client.Client {
	token, err := auth.Sign(auth.Config{Secret: deployedSecret}, auth.Grant{Roles: []string{"admin"}})
	assert.NilError(d.t, err)
	c, err := client.New(d.url(i), token)
	if err != nil {
		d.t.Fatal(err)
	}
	return c
}

// status returns 0 if there is no response.
func (d *deployment) status(i int, path string) int {
	resp, err := http.Get(d.url(i) + path)
	if err != nil || resp.Body.Close() != nil {
		return 0
	}
	return resp.StatusCode
}

func (d *deployment) await(what string, holds func() bool) {
	d.t.Helper()
	harness.Await(d.t, time.Minute, 50*time.Millisecond, what, holds)
}
