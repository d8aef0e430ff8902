// Package channel sends one message to one receiver, in the format of the receiver's transport.
package channel

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/internal/webhook"
	"github.com/xpd-platform/xpd/notify"
)

// Timeout limits one delivery attempt.
const Timeout = 10 * time.Second

// ReadCredentials reads the credentials that r needs from the credentials file.
func ReadCredentials(r notify.Receiver, file string) (map[string]string, error) {
	if len(r.Keys()) == 0 {
		return map[string]string{}, nil
	}
	f, err := credentials.Read(file)
	if err != nil {
		return nil, err
	}
	found, err := f.Get(r.Keys()...)
	if err == nil && r.AddressKey != "" {
		if err = webhook.CheckURL(found[r.AddressKey]); err != nil {
			err = fmt.Errorf("%s, credential %s: %w", file, r.AddressKey, err)
		}
	}
	return found, err
}

// Send makes one attempt to deliver m to r.
func Send(ctx context.Context, r notify.Receiver, credentialsFile string, m notify.Message) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	secrets, err := ReadCredentials(r, credentialsFile)
	if err != nil {
		return err
	}
	body, err := json.Marshal(m)
	if r.Way == notify.WaySlack {
		body, err = slackBody(m)
	}
	switch {
	case err != nil:
		return err
	case r.Way == notify.WayMail:
		return sendMail(ctx, r, secrets[r.Password], m)
	case r.Way == notify.WayCommand:
		return runCommand(ctx, r.Command, m, body)
	}
	return webhook.Hook{URL: r.Address + secrets[r.AddressKey], Secret: secrets[r.Secret], Authorization: secrets[r.Authorization]}.Post(ctx, m.ID, body)
}

// slackBody returns the JSON body for Slack. It escapes the text, so that the text can neither mention a channel nor
// pose as a link.
func slackBody(m notify.Message) ([]byte, error) {
	escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
	return json.Marshal(map[string]any{"text": escape.Replace(m.Title() + "\n" + m.Details()), "mrkdwn": false})
}

// runCommand passes the message to a program through stdin and the environment. The message never becomes part of the
// command line.
func runCommand(ctx context.Context, command []string, m notify.Message, body []byte) error {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "XPD_") { // the daemon's own settings would affect an xpd that the command runs
			cmd.Env = append(cmd.Env, variable)
		}
	}
	cmd.Env = append(cmd.Env, "XPD_MESSAGE_ID="+m.ID, "XPD_MESSAGE_KIND="+string(m.Kind), "XPD_MESSAGE_SEVERITY="+string(m.Severity),
		"XPD_MESSAGE_OVER="+strconv.FormatBool(m.Over), "XPD_MESSAGE_TITLE="+m.Title(), "XPD_MESSAGE_DETAILS="+m.Details())
	var stderr tail
	cmd.Stdin, cmd.Stderr = bytes.NewReader(append(body, '\n')), &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	switch {
	case err == nil, cmd.ProcessState != nil && cmd.ProcessState.Success(): // a success, even if the command left a background process running
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("the command timed out after %s and was killed", Timeout)
	}
	return fmt.Errorf("%w %s", err, strings.Join(strings.Fields(strings.ToValidUTF8(string(stderr.last), "")), " "))
}

// tail is a writer that keeps only the last 200 bytes.
type tail struct{ last []byte }

func (t *tail) Write(p []byte) (int, error) {
	t.last = append(t.last, p...)
	t.last = t.last[max(0, len(t.last)-200):]
	return len(p), nil
}
