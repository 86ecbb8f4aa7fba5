package mutexhttp_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"strconv"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
	"github.com/aaravsoft/leasehold/store/memory"
)

func ExampleMiddleware() {
	locks, err := mutex.New(memory.New(), mutex.Config{}) // a service uses leasehold.Open
	if err != nil {
		log.Fatal(err)
	}
	perAccount := mutexhttp.Middleware(locks, func(r *http.Request) string {
		id, err := strconv.Atoi(r.PathValue("id")) // so that "7" and "07" share one lock
		if err != nil {
			return "" // an empty name gets the status 400
		}
		return "account/" + strconv.Itoa(id)
	})
	mux := http.NewServeMux()
	mux.Handle("POST /accounts/{id}", perAccount(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "paid")
	})))

	for _, path := range []string{"/accounts/42", "/accounts/forty-two"} {
		response := httptest.NewRecorder()
		mux.ServeHTTP(response, httptest.NewRequest(http.MethodPost, path, nil))
		fmt.Print(response.Code, " ", response.Body)
	}
	// Output:
	// 200 paid
	// 400 Bad Request
}

// A handler that acquires its lock itself passes only the lock's errors to Status.
func ExampleStatus() {
	locks, err := mutex.New(memory.New(), mutex.Config{}) // a service uses leasehold.Open
	if err != nil {
		log.Fatal(err)
	}
	errNoAccount := errors.New("no such account")
	pay := func(w http.ResponseWriter, r *http.Request) {
		err := locks.Do(r.Context(), "account/42", func(context.Context) error { return errNoAccount }, mutex.WithWait(0))
		switch {
		case mutex.IsLockError(err):
			w.WriteHeader(mutexhttp.Status(w, r, err))
		case errors.Is(err, errNoAccount):
			w.WriteHeader(http.StatusNotFound)
		}
	}
	request := func() {
		response := httptest.NewRecorder()
		pay(response, httptest.NewRequest(http.MethodPost, "/", nil))
		fmt.Println(response.Code, "retry:", response.Header().Get("Retry-After") != "")
	}

	request()
	other, err := locks.Lock(context.Background(), "account/42")
	if err != nil {
		log.Fatal(err)
	}
	defer other.Unlock()
	request()
	// Output:
	// 404 retry: false
	// 409 retry: true
}
