// Package kafkatest runs three fake Kafka brokers (franz-go's kfake) in a separate process, so that tests can kill
// them. The process is a re-execution of the calling binary.
package kafkatest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strings"

	"github.com/twmb/franz-go/pkg/kfake"
)

// The topic that the brokers create at startup, and its number of partitions.
const (
	Topic      = "xpd"
	Partitions = 3
)

// Environment variables that make the process run the brokers instead of its main function.
const (
	dirVariable   = "XPD_KAFKATEST_DIR"
	addrsVariable = "XPD_KAFKATEST_BROKERS"
)

// Server is the broker process. It runs until Kill is called or the parent process exits.
type Server struct {
	Brokers []string // HOST:PORT

	dir string
	cmd *exec.Cmd
}

// Start starts brokers that store their messages in dir, and waits until they are ready. The context limits only the
// startup.
func Start(ctx context.Context, dir string) (*Server, error) {
	// Use a random loopback address, so that no other process takes the ports while the brokers are down.
	free := fmt.Sprintf("127.92.%d.%d:0", rand.IntN(256), 1+rand.IntN(254))
	s := &Server{Brokers: []string{free, free, free}, dir: dir}
	if err := s.Resume(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// URL returns the sink URL for Topic.
func (s *Server) URL() string { return "kafka://" + strings.Join(s.Brokers, ",") + "/" + Topic }

// Kill kills the brokers with SIGKILL, if they are running.
func (s *Server) Kill() {
	if s.cmd != nil {
		_, _ = s.cmd.Process.Kill(), s.cmd.Wait() // the errors only say that the process is dead
		s.cmd = nil
	}
}

// Resume restarts killed brokers at the same addresses, with all messages that they had acknowledged.
func (s *Server) Resume(ctx context.Context) error {
	if s.cmd != nil {
		return errors.New("the brokers are already running")
	}
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "/proc/self/exe")
	cmd.Env = append(os.Environ(), dirVariable+"="+s.dir, addrsVariable+"="+strings.Join(s.Brokers, ","))
	var stderr strings.Builder
	cmd.Stderr = &stderr
	_, errIn := cmd.StdinPipe() // cmd keeps the pipe open; the child exits when it closes
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	s.cmd = cmd
	stop := context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })
	line, err := bufio.NewReader(out).ReadString('\n')
	if !stop() || err != nil {
		s.Kill()
		return fmt.Errorf("start the brokers: %w: %s", errors.Join(ctx.Err(), err), stderr.String())
	}
	s.Brokers = strings.Fields(line)
	return nil
}

func init() { //nolint:gochecknoinits // importing programs need no setup code
	dir := os.Getenv(dirVariable)
	if dir == "" {
		return
	}
	fmt.Fprintln(os.Stderr, serve(dir, strings.Split(os.Getenv(addrsVariable), ",")))
	os.Exit(1) //nolint:forbidigo // the broker process must not run the program's main
}

// serve runs the brokers until standard input closes, and returns the reason for the exit. The data of kfake survives a
// killed process without fsync.
func serve(dir string, addrs []string) error {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(len(addrs)), kfake.DataDir(dir), kfake.SeedTopics(Partitions, Topic),
		kfake.ListenFn(func(network, _ string) (net.Listener, error) {
			addr := addrs[0]
			addrs = addrs[1:]
			return new(net.ListenConfig).Listen(context.Background(), network, addr)
		}))
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, strings.Join(cluster.ListenAddrs(), " "))
	_, _ = io.Copy(io.Discard, os.Stdin)
	return errors.New("the process that started the brokers has exited")
}
