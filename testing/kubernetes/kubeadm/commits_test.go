package kubeadm

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// commit is one that a database has acknowledged. Its name is its row.
type commit struct {
	ack
	client string // NODE/open or NODE/new
	server string // one run of a postmaster
}

// commits are those that were acknowledged since a moment, in that order.
func (c *cluster) commits(database string, since time.Time) (all []commit) {
	text, err := os.ReadFile(filepath.Join(c.volume, database+".commits"))
	if err != nil && !os.IsNotExist(err) {
		c.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(line, "\n") {
			break // it is being written
		}
		var one commit
		var began, done int64
		_, err := fmt.Sscan(line, &one.client, &began, &done, &one.server)
		c.must(err)
		one.ack = ack{fmt.Sprint(one.client, " ", began), time.Unix(0, began), time.Unix(0, done)}
		if one.done.After(since) {
			all = append(all, one)
		}
	}
	slices.SortFunc(all, func(a, b commit) int { return a.done.Compare(b.done) })
	return all
}

// pauseAt is the longest time since then that either client of a node has had no commit.
func pauseAt(node string, commits []commit, since time.Time) time.Duration {
	byClient := map[string][]ack{}
	for _, c := range commits {
		byClient[c.client] = append(byClient[c.client], c.ack)
	}
	return max(longestGap(byClient[node+"/open"], since), longestGap(byClient[node+"/new"], since))
}

// describePauses lists when each client of a node has had no commit for three seconds or more.
func describePauses(node string, commits []commit) (pauses []string) {
	last := map[string]time.Time{}
	for _, c := range commits {
		before, known := last[c.client]
		if gap := c.done.Sub(before); known && gap >= 3*time.Second && strings.HasPrefix(c.client, node+"/") {
			pauses = append(pauses, fmt.Sprintf("%s from %s for %.1f s", c.client,
				before.UTC().Format("15:04:05.0"), gap.Seconds()))
		}
		last[c.client] = c.done
	}
	return pauses
}

// twoPrimariesFor is how long a server has taken new commits after its successor had acknowledged one.
func twoPrimariesFor(commits []commit) (longest time.Duration) {
	var firsts []commit
	for _, c := range commits {
		i := slices.IndexFunc(firsts, func(first commit) bool { return first.server == c.server })
		if i < 0 {
			firsts = append(firsts, c)
		} else if i+1 < len(firsts) {
			longest = max(longest, c.began.Sub(firsts[i+1].done))
		}
	}
	return longest
}

func countLost(commits []commit, rows string) (lost int) {
	stored := map[string]bool{}
	for row := range strings.Lines(rows) {
		stored[strings.TrimSpace(row)] = true
	}
	for _, c := range commits {
		if !stored[c.name] {
			lost++
		}
	}
	return lost
}

func TestAuditOfCommits(t *testing.T) {
	at := func(server string, began, done int64) commit {
		return commit{ack: ack{fmt.Sprint(began), time.Unix(began, 0), time.Unix(done, 0)}, server: server}
	}
	lateAnswer := []commit{at("old", 1, 2), at("new", 5, 6), at("old", 3, 7)}
	if got := twoPrimariesFor(lateAnswer); got != 0 {
		t.Errorf("a late answer counts as two primaries for %v", got)
	}
	if got := twoPrimariesFor(append(lateAnswer, at("old", 9, 10))); got != 3*time.Second {
		t.Errorf("two primaries for %v, want 3s", got)
	}
	if got := countLost(lateAnswer, "1\n5\n33\n"); got != 1 {
		t.Errorf("%d lost, want 1", got)
	}
}
