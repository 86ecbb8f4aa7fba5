package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutexhttp"
)

type bank struct {
	db      *sql.DB
	sql     statements
	approve func(ctx context.Context, account int64) error
}

func (b *bank) routes() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /accounts/{id}/pay", handler(b.pay))
	mux.Handle("POST /accounts/{id}/deposit", handler(b.deposit))
	return mux
}

// pay holds the account's lock from the balance check to the booking, so two payments cannot spend the same money.
func (b *bank) pay(w http.ResponseWriter, r *http.Request, account, cents int64) error {
	name := fmt.Sprint("account/", account)
	guard, err := mutex.Lock(r.Context(), name)
	if err != nil {
		return err
	}
	defer guard.Unlock()

	// The guard's context is canceled if the lock cannot be renewed, so pass it to all the work that needs the lock.
	var balance int64
	if err := b.db.QueryRowContext(guard.Context(), b.sql.balance, account).Scan(&balance); err != nil {
		return err
	}
	if balance < cents {
		http.Error(w, "the balance is too low", http.StatusPaymentRequired)
		return nil
	}
	if err := b.approve(guard.Context(), account); err != nil {
		return err
	}

	// DoTx commits only if nobody else has held the lock in the meantime, even if this process was frozen for a while.
	if err := guard.DoTx(b.db, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, b.sql.book, account, -cents)
		return err
	}); err != nil {
		return err
	}
	fmt.Fprintln(w, "balance:", balance-cents)
	return nil
}

// deposit needs no lock, because it does not depend on the balance.
func (b *bank) deposit(_ http.ResponseWriter, r *http.Request, account, cents int64) error {
	_, err := b.db.ExecContext(r.Context(), b.sql.book, account, cents)
	return err
}

// handler parses a request, calls serve with a timeout, and turns its error into a response.
func handler(serve func(w http.ResponseWriter, r *http.Request, account, cents int64) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		account, accountErr := strconv.ParseInt(r.PathValue("id"), 10, 64)
		cents, centsErr := strconv.ParseInt(r.URL.Query().Get("cents"), 10, 32)
		if errors.Join(accountErr, centsErr) != nil || cents <= 0 {
			http.Error(w, "the account must be a number, and cents a positive number", http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second) // Lock waits for as long as its context allows.
		defer cancel()
		if err := serve(w, r.WithContext(ctx), account, cents); err != nil {
			mutexhttp.Error(w, r, err) // 409 if the lock is held, and 503 if it is lost or the database is down
		}
	}
}
