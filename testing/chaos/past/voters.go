package past

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.uber.org/zap"
)

// The evidence in this file is etcd's own, so that a fault in twok's reading of it cannot hide.

// listed is a member as a peer port lists it.
type listed struct {
	ID        uint64   `json:"id"`
	PeerURLs  []string `json:"peerURLs"`
	IsLearner bool     `json:"isLearner"`
}

func (m *member) list(ctx context.Context) (list []listed, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, m.PeerURL+"/members", nil)
	if err != nil {
		return nil, err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(resp.Body).Decode(&list)
	return list, err
}

// configuration is what Raft logs at its start and at each change, with IDs in decimal.
var configuration = regexp.MustCompile(`switched to configuration voters=\(([0-9 ]*)\)`)

// loggedVoters returns the voters of the last configuration in an etcd's log, sorted.
func loggedVoters(log []byte) (voters []uint64, found bool, err error) {
	all := configuration.FindAllSubmatch(log, -1)
	if len(all) == 0 {
		return nil, false, nil
	}
	for field := range strings.FieldsSeq(string(all[len(all)-1][1])) {
		id, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return nil, false, err
		}
		voters = append(voters, id)
	}
	slices.Sort(voters)
	return voters, true, nil
}

// wrongVoters describes a member whose Raft has other voters than its own member list, or is empty.
// A member that merely lags has neither change yet.
func (l *Life) wrongVoters(ctx context.Context) (string, error) {
	for _, site := range l.members() {
		wrong, err := l.sites[site].wrongVoters(ctx)
		if err != nil || wrong != "" {
			return wrong, err
		}
	}
	return "", nil
}

// lastVoterRemoved is how Raft panics when the voter that it lacks was to be the one that stays.
const lastVoterRemoved = "removed all voters"

func (m *member) wrongVoters(ctx context.Context) (string, error) {
	path := m.log
	if m.isSupervised() {
		path = m.site.AgentLog
	}
	log, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	if bytes.Contains(log, []byte(lastVoterRemoved)) {
		return fmt.Sprintf("the Raft of %s has %s", m.Name, lastVoterRemoved), nil
	}
	inRaft, found, err := loggedVoters(log)
	if err != nil {
		return "", fmt.Errorf("the voters in %s: %w", path, err)
	}
	list, err := m.list(ctx)
	if err != nil || !found {
		return "", nil // an etcd that is down is no evidence, and the step's own error says more
	}
	var inList []uint64
	for _, x := range list {
		if !x.IsLearner {
			inList = append(inList, x.ID)
		}
	}
	slices.Sort(inList)
	if slices.Equal(inRaft, inList) {
		return "", nil
	}
	return fmt.Sprintf("the Raft of %s has the voters %x, and its member list has %x",
		m.Name, inRaft, inList), nil
}

// expectStale fails unless a member's newest snapshot has fewer voters than the cluster.
func (l *Life) expectStale(site string) error {
	files, err := filepath.Glob(filepath.Join(l.sites[site].DataDir, "member", "snap", "*.snap"))
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return errors.New("etcd has written no snapshot: this showed nothing")
	}
	newest := slices.Max(files) // by term and index
	stored, err := snap.Read(zap.NewNop(), newest)
	if err != nil {
		return err
	}
	voters := stored.GetMetadata().GetConfState().GetVoters()
	if len(voters) >= len(l.voters) {
		return fmt.Errorf("%s has the voters %x: this showed nothing", newest, voters)
	}
	return nil
}
