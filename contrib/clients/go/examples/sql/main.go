// Command sql guards the transactions of database/sql.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"

	_ "github.com/mattn/go-sqlite3"
	"regent.example/regent"
)

var orders = regent.For("orders").WithDefaults(regent.Defaults{Timeout: time.Minute}).
	WithClassifier(func(_ any, err error) regent.Outcome {
		if errors.Is(err, sql.ErrNoRows) {
			return regent.Success // The database works.
		}
		return regent.Undecided
	})

// price is safe to repeat. It finishes with its row inside the call, where the context is valid.
func price(ctx context.Context, db *sql.DB, id int) (int, error) {
	return regent.Call(ctx, orders.WithRetry(true), func(ctx context.Context) (cents int, err error) {
		err = db.QueryRowContext(ctx, "SELECT cents FROM orders WHERE id = ?", id).Scan(&cents)
		return cents, err
	})
}

// add is one call, with all of its transaction. No setting can repeat it.
func add(ctx context.Context, db *sql.DB, id, cents int) error {
	return orders.Do(ctx, func(ctx context.Context) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (?, ?)", id, cents); err != nil {
			return err
		}
		return tx.Commit()
	})
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	defer regent.Close()
	ctx := context.Background()
	db, err := sql.Open("sqlite3", ":memory:")
	check(err)
	db.SetMaxOpenConns(1) // Each connection would have its own database.
	_, err = db.Exec("CREATE TABLE orders (id, cents)")
	check(err)

	var callers sync.WaitGroup
	for id := range 20 {
		callers.Go(func() {
			price(ctx, db, id) // There is no row yet.
			check(add(ctx, db, id, 100+id))
		})
	}
	callers.Wait()
	fmt.Println(price(ctx, db, 7))

	db.Close()
	for range 5 {
		add(ctx, db, 0, 0)
	}
	fmt.Printf("%+v\n", orders.Metrics())
}
