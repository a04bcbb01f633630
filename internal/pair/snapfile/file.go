package snapfile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap/snappb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/raftconf"
	"twok/internal/textfile"
)

// File is a snapshot file as the directory shows it. It differs after each write.
type File struct {
	Path     string
	size     int64
	modified int64
}

// List returns the snapshot files of a data directory, without reading them.
func List(dataDir string) ([]File, error) {
	dir := filepath.Dir(member.DBPath(dataDir))
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var files []File
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".snap") {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) { // etcd has purged it
			continue
		}
		if err != nil {
			return nil, err
		}
		files = append(files, File{filepath.Join(dir, e.Name()), info.Size(), info.ModTime().UnixNano()})
	}
	return files, nil
}

// Read returns what the files say, sorted by index. It leaves out a file that is gone or does not
// decode, because etcd does not start from such a file either, and may be writing it just now.
func Read(files []File) ([]raftconf.Snapshot, error) {
	var snapshots []raftconf.Snapshot
	for _, f := range files {
		stored, err := snap.Read(zap.NewNop(), f.Path)
		if errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err != nil {
			continue
		}
		raft := stored.GetMetadata().GetConfState()
		s := raftconf.Snapshot{Path: f.Path, Index: stored.GetMetadata().GetIndex(),
			Written: time.Unix(0, f.modified),
			Raft: raftconf.Configuration{
				Voters: sorted(raft.GetVoters()), Learners: sorted(raft.GetLearners())}}
		var store struct{ Root node }
		err = json.Unmarshal(stored.GetData(), &store)
		if err == nil {
			s.List, err = memberList(store.Root)
		}
		if err != nil {
			return nil, fmt.Errorf("the member list in %s: %w", f.Path, err)
		}
		s.V2Data = len(store.Root.Children["1"].Children)+len(store.Root.Children["2"].Children) > 0
		snapshots = append(snapshots, s)
	}
	slices.SortFunc(snapshots, func(a, b raftconf.Snapshot) int {
		return cmp.Compare(a.Index, b.Index)
	})
	return snapshots, nil
}

func sorted(ids []uint64) []uint64 { return slices.Sorted(slices.Values(ids)) }

// node is one of etcd's v2 store, in which a snapshot keeps the members.
type node struct {
	Value    string
	Children map[string]node
}

func memberList(root node) (list raftconf.List, err error) {
	cluster := root.Children["0"].Children
	for name, m := range cluster["members"].Children {
		id, err := strconv.ParseUint(name, 16, 64)
		if err != nil {
			return list, err
		}
		var attributes struct {
			PeerURLs  []string
			IsLearner bool
		}
		if err := json.Unmarshal([]byte(m.Children["raftAttributes"].Value), &attributes); err != nil {
			return list, fmt.Errorf("member %s: %w", name, err)
		}
		list.Members = append(list.Members,
			failover.ConfMember{ID: id, PeerURLs: attributes.PeerURLs, Learner: attributes.IsLearner})
	}
	for name := range cluster["removed_members"].Children {
		id, err := strconv.ParseUint(name, 16, 64)
		if err != nil {
			return list, err
		}
		list.Removed = append(list.Removed, id)
	}
	return list, nil
}

// Repair gives Raft the snapshot's own member list. A file that is gone is no error.
func Repair(s raftconf.Snapshot) error {
	if err := repair(s); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("repair the snapshot %s: %w", s.Path, err)
	}
	return nil
}

func repair(s raftconf.Snapshot) error {
	info, err := os.Stat(s.Path)
	if err != nil {
		return err
	}
	stored, err := snap.Read(zap.NewNop(), s.Path)
	if err != nil {
		return err
	}
	raft := stored.GetMetadata().GetConfState()
	if raft == nil {
		return errors.New("it has no Raft configuration")
	}
	listed := s.List.Configuration()
	raft.Voters = listed.Voters
	raft.Learners = listed.Learners
	data, err := proto.Marshal(stored)
	if err != nil {
		return err
	}
	crc := crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
	data, err = proto.Marshal(&snappb.Snapshot{Crc: &crc, Data: data})
	if err != nil {
		return err
	}
	return textfile.Replace(s.Path, data, func(f *os.File) error {
		return errors.Join(f.Chmod(info.Mode().Perm()), member.GiveToOwner(f))
	})
}
