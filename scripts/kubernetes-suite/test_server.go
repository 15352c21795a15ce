// Package testserver starts the program that ETCD_PROGRAM names where Kubernetes' tests start an embedded etcd.
package testserver

import (
	"bytes"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

const (
	startLimit = time.Minute
	readyLine  = "ready to serve client requests"
)

func freeURL(t testing.TB) []url.URL {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	return []url.URL{{Scheme: "http", Host: listener.Addr().String()}}
}

// NewTestConfig returns a configuration, which tests may change before they start a server.
func NewTestConfig(t testing.TB) *embed.Config {
	cfg := embed.NewConfig()
	cfg.Dir = t.TempDir()
	cfg.ListenClientUrls, cfg.ListenPeerUrls = freeURL(t), freeURL(t)
	cfg.AdvertiseClientUrls, cfg.AdvertisePeerUrls = cfg.ListenClientUrls, cfg.ListenPeerUrls
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	return cfg
}

// RunEtcd returns a client of a new server, which ends with the test.
func RunEtcd(t testing.TB, cfg *embed.Config) *kubernetes.Client {
	t.Helper()
	if cfg == nil {
		cfg = NewTestConfig(t)
	}
	start(t, cfg)
	tls, err := cfg.ClientTLSInfo.ClientConfig()
	if err != nil {
		t.Fatal(err)
	}
	client, err := kubernetes.New(clientv3.Config{
		Endpoints:   []string{cfg.AdvertiseClientUrls[0].String()},
		DialTimeout: startLimit,
		TLS:         tls,
	})
	if err != nil {
		t.Fatal(err)
	}
	// Tests count the requests.
	recorder := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.KV, client.Kubernetes = storagetesting.NewKVRecorder(client.KV, recorder), recorder
	return client
}

func start(t testing.TB, cfg *embed.Config) {
	clientURL, peerURL := cfg.ListenClientUrls[0].String(), cfg.ListenPeerUrls[0].String()
	args := []string{
		"--name=" + cfg.Name,
		"--data-dir=" + filepath.Join(cfg.Dir, "data"),
		"--listen-client-urls=" + clientURL,
		"--advertise-client-urls=" + clientURL,
		"--listen-peer-urls=" + peerURL,
		"--initial-advertise-peer-urls=" + peerURL,
		"--initial-cluster=" + cfg.InitialCluster,
		"--max-request-bytes=" + strconv.Itoa(int(cfg.MaxRequestBytes)),
		"--quota-backend-bytes=" + strconv.FormatInt(cfg.QuotaBackendBytes, 10),
		"--watch-progress-notify-interval=" + cfg.WatchProgressNotifyInterval.String(),
		"--unsafe-no-fsync",
	}
	if tls := cfg.ClientTLSInfo; tls.CertFile != "" {
		args = append(args, "--cert-file="+tls.CertFile, "--key-file="+tls.KeyFile)
		if tls.TrustedCAFile != "" {
			args = append(args, "--client-cert-auth", "--trusted-ca-file="+tls.TrustedCAFile)
		}
	}
	log, err := os.Create(filepath.Join(cfg.Dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	server := exec.Command(os.Getenv("ETCD_PROGRAM"), args...)
	server.Stdout, server.Stderr = log, log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		server.Wait()
		close(ended)
	}()
	t.Cleanup(func() {
		server.Process.Kill()
		<-ended
		log.Close()
	})
	for late := time.Now().Add(startLimit); ; time.Sleep(5 * time.Millisecond) {
		lines, _ := os.ReadFile(log.Name())
		if bytes.Contains(lines, []byte(readyLine)) {
			return
		}
		select {
		case <-ended:
		default:
			if time.Now().Before(late) {
				continue
			}
		}
		t.Fatalf("the server did not start: %s", lines)
	}
}
