package backup

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store/s3store"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
)

const identities = `{"identities": [
  {"name": "admin", "credentials": [{"accessKey": "test", "secretKey": "test"}], "actions": ["Admin"]},
  {"name": "reader", "credentials": [{"accessKey": "reader", "secretKey": "test"}], "actions": ["Read", "List"]}
]}`

type s3Server struct {
	*exec.Cmd
	endpoint string
}

func (s s3Server) url(path string) string {
	return "s3://backups/" + path + "?region=us-east-1&endpoint=" + s.endpoint
}

func (s s3Server) open(t *testing.T, prefix string) store.Store {
	u, err := url.Parse(s.url(prefix))
	check(t, err)
	bucket, err := s3store.Open(t.Context(), u)
	check(t, err)
	return bucket
}

func (s s3Server) createBucket(t *testing.T) bool {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.endpoint+"/backups", nil)
	check(t, err)
	admin, hash := aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}, fmt.Sprintf("%x", sha256.Sum256(nil))
	req.Header.Set("X-Amz-Content-Sha256", hash)
	check(t, v4.NewSigner().SignHTTP(t.Context(), admin, req, hash, "s3", "us-east-1", time.Now()))
	resp, err := http.DefaultClient.Do(req)
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// startS3 starts SeaweedFS on loopback, with the bucket "backups".
func startS3(t *testing.T) s3Server {
	weed, err := exec.LookPath("weed")
	if err != nil {
		weed, err = exec.LookPath("../../../../.cache/programs/bin/weed")
	}
	if err != nil {
		t.Fatal("this test needs SeaweedFS: put weed on PATH, or run `make seaweedfs`")
	}
	port, release, err := ports.Reserve(0, 1, 2, 3, 4, 5, 6, 7)
	check(t, err)
	t.Cleanup(release)
	dir := t.TempDir()
	args := []string{
		"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-volume.minFreeSpace=0", "-filer.localSocket=" + dir + "/filer.sock",
		"-s3", "-s3.config=" + writeFile(t, []byte(identities)), "-s3.port.iceberg=0", "-s3.localSocket=" + dir + "/s3.sock",
	}
	for i, service := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", service, port+2*i), fmt.Sprintf("-%s.port.grpc=%d", service, port+2*i+1))
		t.Cleanup(func() { _ = os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", service, port+2*i+1)) }) // has no flag
	}
	s := s3Server{exec.CommandContext(t.Context(), weed, args...), fmt.Sprint("http://127.0.0.1:", port)}
	var log bytes.Buffer
	s.Stderr, s.Env, s.SysProcAttr = &log, []string{"HOME=" + dir}, new(syscall.SysProcAttr)
	runtime.LockOSThread() // for DieWithParent
	devcluster.DieWithParent(s.SysProcAttr)
	check(t, s.Start())
	t.Cleanup(func() {
		_ = s.Wait()
		if t.Failed() {
			t.Logf("SeaweedFS:\n%s", log.Bytes()[max(log.Len()-2000, 0):])
		}
		runtime.UnlockOSThread()
	})

	eventually(t, "SeaweedFS creates the bucket", func() bool { return s.createBucket(t) })
	eventually(t, "SeaweedFS has a volume", func() bool { return s.open(t, "").Put(t.Context(), "ready", content([]byte("x"), nil)) == nil })
	return s
}

// content returns a function for Store.Put that writes data and then returns result.
func content(data []byte, result error) func(io.Writer) error {
	return func(w io.Writer) error {
		if _, err := w.Write(data); err != nil {
			return err
		}
		return result
	}
}
