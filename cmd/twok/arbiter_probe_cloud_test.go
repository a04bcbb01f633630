package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"twok/testing/lab"
)

// The account has Azure's default redundancy, and one read meets a write.
func TestProbeOfAGeoRedundantAccount(t *testing.T) {
	var mu sync.Mutex
	var value []byte
	tag, requests := `"0"`, 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		switch requests++; {
		case requests == 1:
			w.Header().Set("X-Ms-Error-Code", "BlobModifiedWhileReading")
			w.WriteHeader(http.StatusConflict)
		case r.URL.Query().Has("restype"):
			w.Header().Set("X-Ms-Sku-Name", "Standard_RAGRS")
		case r.Method == http.MethodGet:
			w.Header().Set("ETag", tag)
			w.Write(value)
		case r.Header.Get("If-Match") == tag:
			value, tag = body, fmt.Sprintf(`"%d"`, requests)
			w.Header().Set("ETag", tag)
			w.WriteHeader(http.StatusCreated)
		default:
			w.Header().Set("X-Ms-Error-Code", "ConditionNotMet")
			w.WriteHeader(http.StatusPreconditionFailed)
		}
	}))
	defer s.Close()
	t.Setenv("AZURE_STORAGE_KEY", lab.AzureKey)
	url := "azblob://twok/pair?storage_account=acct&endpoint=" + s.URL
	out, errs, code := twok(t, "arbiter", "probe", "--rounds", "1", url)
	if code != exitUntrusted || !strings.Contains(errs, "consistent=true") || !strings.Contains(out, "Standard_RAGRS") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	if out, errs, code := twok(t, "arbiter", "probe", "--rounds", "1", url+"&consistent=true"); code != 0 {
		t.Errorf("vouched for: exit %d\n%s%s", code, out, errs)
	}
}
