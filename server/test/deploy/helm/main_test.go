package helm

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
)

// assetsEnv names the directory with the programs, images and CRDs. It is set only inside the cluster.
const assetsEnv = "HELM_TEST_ASSETS"

// operatorEnv adds the operator's image to the cluster. `make operator-test` sets it after preparing the build context.
const operatorEnv = "HELM_TEST_OPERATOR"

// crds lists the definitions that the chart's optional objects must match, by Go module.
var crds = map[string][]string{
	"github.com/cert-manager/cert-manager@v1.19.1": {
		"deploy/crds/cert-manager.io_certificates.yaml",
		"deploy/crds/cert-manager.io_issuers.yaml",
	},
	"github.com/prometheus-operator/prometheus-operator@v0.86.1": {
		"example/prometheus-operator-crd/monitoring.coreos.com_servicemonitors.yaml",
		"example/prometheus-operator-crd/monitoring.coreos.com_prometheusrules.yaml",
	},
}

// TestMain starts the cluster, and runs this executable again in its network.
func TestMain(m *testing.M) {
	if os.Getenv(assetsEnv) != "" {
		m.Run()
	} else if err := runInCluster(); err != nil {
		log.Fatal(err)
	}
}

func runInCluster() error {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		return errors.New("these tests start a kubelet, which requires Linux and root")
	}
	if _, err := exec.LookPath("kubelet"); err != nil {
		return fmt.Errorf("%w; run `make helm-test`", err)
	}
	assets, err := os.MkdirTemp("", "holdfast-helm")
	if err != nil {
		return err
	}
	defer os.RemoveAll(assets)
	err = errors.Join(buildImage(assets, "../../../cmd/holdfast", "0.1.0"), buildImage(assets, "./testdata/pause", "test"), linkCRDs(assets))
	if os.Getenv(operatorEnv) != "" {
		err = errors.Join(err, buildOperator(assets))
	}
	if err != nil {
		return err
	}
	cmd := exec.Command("testdata/isolate.sh", append([]string{"testdata/kubernetes.sh", assets}, os.Args...)...)
	cmd.Env = append(os.Environ(), assetsEnv+"="+assets, "PATH="+assets+":"+os.Getenv("PATH"), "NO_PROXY=*", "no_proxy=*")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// buildImage writes a program and an image that has only that program, with the user and entry point of
// the released image.
func buildImage(dir, pkg, tag string) error {
	name := filepath.Base(pkg)
	path := filepath.Join(dir, name)
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", path, pkg)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", name, err, out)
	}
	program, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	layer, err := archive(fstest.MapFS{"usr/bin/" + name: {Data: program, Mode: 0o755}})
	if err != nil {
		return err
	}
	image, err := archive(fstest.MapFS{
		"layer.tar": {Data: layer},
		"config.json": {Data: fmt.Appendf(nil, `{"os": "linux", "architecture": %q,
			"config": {"User": "65532:65532", "Entrypoint": ["/usr/bin/%s"]},
			"rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`, runtime.GOARCH, name, sha256.Sum256(layer))},
		"manifest.json": {Data: fmt.Appendf(nil, `[{"Config": "config.json", "RepoTags": ["localhost/%s:%s"], "Layers": ["layer.tar"]}]`, name, tag)},
	})
	if err != nil {
		return err
	}
	return os.WriteFile(path+".tar", image, 0o600)
}

// buildOperator writes the operator's image and manifest, with the commands that users run.
func buildOperator(dir string) error {
	const image = "localhost/holdfast-operator:test"
	buildah := []string{"--storage-driver=vfs", "--root=" + dir + "/buildah", "--runroot=" + dir + "/buildah-run"}
	flags := []string{"--directory=../../../..", "--no-print-directory", "OPERATOR_IMAGE=" + image}
	if _, err := run("", "make", append(flags, "--old-file=operator-image-context", "operator-image", "IMAGE_BUILDER=buildah "+strings.Join(buildah, " "))...); err != nil {
		return err
	}
	if _, err := run("", "buildah", append(buildah, "push", image, "docker-archive:"+dir+"/operator.tar:"+image)...); err != nil {
		return err
	}
	manifest, err := run("", "make", append(flags, "operator-manifest")...)
	return errors.Join(err, os.WriteFile(dir+"/operator.manifest", []byte(manifest), 0o600))
}

func archive(files fstest.MapFS) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	err := errors.Join(w.AddFS(files), w.Close())
	return out.Bytes(), err
}

func linkCRDs(dir string) error {
	for module, files := range crds {
		download := exec.Command("go", "mod", "download", "-json", module)
		download.Dir, download.Env = dir, append(os.Environ(), "GOWORK=off")
		out, err := download.Output()
		var result struct{ Dir string }
		if err = errors.Join(err, json.Unmarshal(out, &result)); err != nil {
			return fmt.Errorf("download %s: %w\n%s", module, err, out)
		}
		for _, file := range files {
			if err := os.Symlink(filepath.Join(result.Dir, file), filepath.Join(dir, filepath.Base(file))); err != nil {
				return err
			}
		}
	}
	return nil
}
