package agent

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"twok/internal/pair/news"
)

type hungToldStore chan toldState

func (hungToldStore) load() (toldState, error) { return toldState{}, nil }

func (h hungToldStore) save(s toldState) error {
	h <- s
	return nil
}

func TestNotifierOutlastsAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := make(hungToldStore)
		k := keepTold(disk, func(string, error) {})
		for _, id := range []string{"1", "2", "3"} {
			k.offer(toldState{Told: news.Told{Takeover: id}})
			synctest.Wait()
		}
		k.close()
		<-disk
		if last := <-disk; last.Takeover != "3" {
			t.Errorf("saved %+v", last)
		}
	})
}

func TestMissingToldFileIsRewritten(t *testing.T) {
	f := &toldFile{dataDir: t.TempDir()}
	if err := os.Mkdir(filepath.Join(f.dataDir, "member"), 0o700); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := f.save(toldState{Told: news.Told{Open: true}}); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(filepath.Join(f.dataDir, toldFileName)); err != nil {
			t.Fatal(err)
		}
	}
}

type slowToldStore struct{ hungToldStore }

func (slowToldStore) load() (toldState, error) {
	time.Sleep(time.Minute)
	return toldState{Told: news.Told{Open: true}}, nil
}

func TestStateOfASlowDiskArrivesLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := keepTold(slowToldStore{}, func(string, error) {})
		defer k.close()
		if _, isLoaded := k.stored(toldTimeout); isLoaded {
			t.Error("an empty state counts as the stored one")
		}
		time.Sleep(time.Minute)
		if s, isLoaded := k.stored(0); !isLoaded || !s.Open {
			t.Errorf("%+v, %t", s, isLoaded)
		}
	})
}
