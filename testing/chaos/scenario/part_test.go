package scenario

import "testing"

func TestPartsHaveEachCellOnce(t *testing.T) {
	cells, err := Gate()
	if err != nil {
		t.Fatal(err)
	}
	count := map[string]int{}
	for share, valid := range map[string]bool{"1-of-2": true, "2-of-2": true,
		"0-of-2": false, "3-of-2": false, "1-of-2x": false, "": false} {
		part, err := Part(cells, share)
		if (err == nil) != valid {
			t.Errorf("%q: %v", share, err)
		}
		for _, c := range part {
			count[c.Name()]++
		}
	}
	for _, c := range cells {
		if count[c.Name()] != 1 {
			t.Errorf("%s is played %d times", c.Name(), count[c.Name()])
		}
	}
}
