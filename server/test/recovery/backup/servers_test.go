package backup

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store/blobstore"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
)

// provider describes a kind of bucket, and the server that stands in for it.
type provider struct {
	// launch starts the server on loopback, with the bucket "backups", and returns its port.
	launch func(*testing.T) (*os.Process, int)
	// format is a URL with placeholders for the path and the server's address.
	format        string
	missingBucket string // part of the error
	createdStatus int    // of an upload
	createdBody   string
	hasIdentities bool // the server enforces the permissions in identities
}

var providers = map[string]provider{
	"S3": {
		launch: launchSeaweedFS, format: "s3://backups/%s?region=us-east-1&endpoint=http://%s",
		missingBucket: "NoSuchBucket", createdStatus: http.StatusOK, hasIdentities: true,
	},
	"GCS": {
		launch: launchFakeGCS, format: "gs://backups/%s?anonymous=true&endpoint=http://%s",
		missingBucket: "bucket doesn't exist", createdStatus: http.StatusOK, createdBody: "{}",
	},
	"Azure": {
		launch: launchAzurite, format: "azblob://backups/%s?storage_account=test&localemu=true&protocol=http&domain=%s",
		missingBucket: "ContainerNotFound", createdStatus: http.StatusCreated,
	},
}

const identities = `{"identities": [
  {"name": "admin", "credentials": [{"accessKey": "test", "secretKey": "test"}], "actions": ["Admin"]},
  {"name": "reader", "credentials": [{"accessKey": "reader", "secretKey": "test"}], "actions": ["Read", "List"]},
  {"name": "lister", "credentials": [{"accessKey": "lister", "secretKey": "test"}], "actions": ["List"]}
]}`

// azureKey is "test" in Base64.
const azureKey = "dGVzdA=="

type objectServer struct {
	provider
	Process *os.Process
	address string
}

func (p provider) start(t *testing.T) objectServer {
	process, port := p.launch(t)
	s := objectServer{p, process, fmt.Sprint("127.0.0.1:", port)}
	eventually(t, "the server accepts a write", func() bool { return s.open(t, "").Put(t.Context(), "ready", content([]byte("x"), nil)) == nil })
	return s
}

func (s objectServer) url(path string) string { return fmt.Sprintf(s.format, path, s.address) }

func (s objectServer) open(t *testing.T, prefix string) store.Store {
	u, err := url.Parse(s.url(prefix))
	check(t, err)
	bucket, err := blobstore.Open(t.Context(), u)
	check(t, err)
	return bucket
}

// behindProxy returns the same server at another address. There, modify can change a response, or break the connection
// by returning an error, and conflicts selects the requests that are answered with 409. Either may be nil.
func (s objectServer) behindProxy(t *testing.T, modify func(*http.Response) error, conflicts func(*http.Request) bool) objectServer {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	forward.ModifyResponse = modify
	forward.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if conflicts != nil && conflicts(req) {
			_, _ = io.Copy(io.Discard, req.Body)
			w.WriteHeader(http.StatusConflict)
			return
		}
		req.Header.Set("Accept-Encoding", "identity, gzip(proxy)") // as Google's front end rewrites it
		forward.ServeHTTP(w, req)
	}))
	t.Cleanup(proxy.Close)
	s.address = proxy.Listener.Addr().String()
	return s
}

func reservePorts(t *testing.T, offsets ...int) int {
	port, release, err := ports.Reserve(offsets...)
	check(t, err)
	t.Cleanup(release)
	return port
}

// launch runs a program from PATH, or else from a directory of the repository, until the test ends.
func launch(t *testing.T, dir, name string, env []string, args ...string) *os.Process {
	program, err := exec.LookPath(name)
	if err != nil {
		program, err = filepath.Abs(filepath.Join("../../../..", dir, name))
		check(t, err)
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	var log bytes.Buffer
	cmd.Dir = t.TempDir()
	cmd.Stderr, cmd.Env, cmd.SysProcAttr = &log, append(env, "HOME="+cmd.Dir, "PATH="+os.Getenv("PATH")), new(syscall.SysProcAttr)
	runtime.LockOSThread() // for DieWithParent
	devcluster.DieWithParent(cmd.SysProcAttr)
	if err := cmd.Start(); err != nil {
		t.Fatalf("this test needs %s; put it on PATH, or run `make object-servers`: %v", name, err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", name, log.Bytes()[max(log.Len()-2000, 0):])
		}
		runtime.UnlockOSThread()
	})
	return cmd.Process
}

func launchSeaweedFS(t *testing.T) (*os.Process, int) {
	port := reservePorts(t, 0, 1, 2, 3, 4, 5, 6, 7)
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
	process := launch(t, ".cache/programs/bin", "weed", nil, args...)
	eventually(t, "SeaweedFS creates the bucket", func() bool {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, fmt.Sprintf("http://127.0.0.1:%d/backups", port), nil)
		check(t, err)
		admin, hash := aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}, fmt.Sprintf("%x", sha256.Sum256(nil))
		req.Header.Set("X-Amz-Content-Sha256", hash)
		check(t, v4.NewSigner().SignHTTP(t.Context(), admin, req, hash, "s3", "us-east-1", time.Now()))
		resp, err := http.DefaultClient.Do(req)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	return process, port
}

func launchFakeGCS(t *testing.T) (*os.Process, int) {
	port, buckets := reservePorts(t, 0), t.TempDir()
	check(t, os.Mkdir(filepath.Join(buckets, "backups"), 0o700))
	return launch(t, ".bin", "fake-gcs-server", nil,
		"-scheme=http", "-host=127.0.0.1", fmt.Sprint("-port=", port), "-backend=memory", "-data="+buckets, "-log-level=warn"), port
}

func launchAzurite(t *testing.T) (*os.Process, int) {
	port := reservePorts(t, 0)
	process := launch(t, "tools/emulators/node_modules/.bin", "azurite-blob", []string{"AZURITE_ACCOUNTS=test:" + azureKey},
		"--blobHost", "127.0.0.1", "--blobPort", fmt.Sprint(port), "--disableTelemetry", "--inMemoryPersistence", "--skipApiVersionCheck", "--silent")
	credential, err := container.NewSharedKeyCredential("test", azureKey)
	check(t, err)
	client, err := container.NewClientWithSharedKeyCredential(fmt.Sprintf("http://127.0.0.1:%d/test/backups", port), credential, nil)
	check(t, err)
	eventually(t, "Azurite creates the container", func() bool {
		_, err := client.Create(t.Context(), nil)
		return err == nil
	})
	return process, port
}
