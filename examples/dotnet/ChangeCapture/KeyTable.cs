using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Microsoft.Data.Sqlite;

/// <summary>
/// The keys of a cluster as a table of SQLite. The cursor is written in the transaction of each change: so after a
/// crash the table goes on behind the last change that is in it, with none missing and none twice.
/// </summary>
public sealed class KeyTable : IDisposable
{
    private readonly SqliteConnection _database;

    /// <summary>Opens a database, or makes it.</summary>
    /// <param name="file">Its file.</param>
    public KeyTable(string file)
    {
        var settings = new SqliteConnectionStringBuilder { DataSource = file, Pooling = false };
        _database = new SqliteConnection(settings.ToString());
        _database.Open();
        Execute(
            """
            PRAGMA journal_mode = WAL;
            CREATE TABLE IF NOT EXISTS entries (key BLOB PRIMARY KEY, value BLOB NOT NULL, changes INTEGER NOT NULL);
            CREATE TABLE IF NOT EXISTS progress (id INTEGER PRIMARY KEY CHECK (id = 0), cursor TEXT NOT NULL);
            """);
    }

    /// <summary>Stands behind the last change that is in the table; null: there is none.</summary>
    public FeedCursor? Cursor => FeedCursor.TryParse(
        Command("SELECT cursor FROM progress").ExecuteScalar() as string ?? "", out FeedCursor cursor) ? cursor : null;

    /// <summary>Follows the cluster until it is cancelled.</summary>
    /// <param name="log">The changes.</param>
    /// <param name="kv">Reads a key whose change nobody can tell.</param>
    /// <param name="stop">Ends it.</param>
    public async Task FollowAsync(KeyChangeLog log, KvClient kv, CancellationToken stop)
    {
        while (true)
        {
            try
            {
                await foreach (KeyChange change in log.ReadAsync(Cursor, stop))
                    Write(change.Key, !change.IsDelete, change.Value, change.Cursor);
            }
            catch (HistoryGapException gap)
            {
                using KeySnapshot state = await log.ReadStateAsync(gap, stop);
                ReplaceAll(state);
            }
            catch (UnknownOutcomeException unknown)
            {
                foreach (KeyChange change in unknown.Changes)
                {
                    ClientResult now = (await kv.GetAsync(change.Key, stop)).EnsureAnswered();
                    Write(change.Key, now.IsOk, now.Payload, change.Cursor);
                }
            }
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _database.Dispose();

    private void Write(ReadOnlyMemory<byte> key, bool exists, ReadOnlyMemory<byte> value, FeedCursor cursor)
    {
        using SqliteTransaction transaction = _database.BeginTransaction();
        if (exists)
            Set(key, value);
        else
            Execute("DELETE FROM entries WHERE key = $key", ("$key", key.ToArray()));
        Keep(cursor);
        transaction.Commit();
    }

    private void ReplaceAll(KeySnapshot state)
    {
        using SqliteTransaction transaction = _database.BeginTransaction();
        Execute("DELETE FROM entries");
        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in state.ReadEntries())
            Set(key, value);
        Keep(state.Cursor);
        transaction.Commit();
    }

    private void Set(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) => Execute(
        """
        INSERT INTO entries VALUES ($key, $value, 1)
        ON CONFLICT (key) DO UPDATE SET value = $value, changes = changes + 1
        """,
        ("$key", key.ToArray()), ("$value", value.ToArray()));

    private void Keep(FeedCursor cursor) =>
        Execute("INSERT OR REPLACE INTO progress VALUES (0, $cursor)", ("$cursor", cursor.ToString()));

    private void Execute(string text, params (string Name, object Value)[] parameters) =>
        Command(text, parameters).ExecuteNonQuery();

    private SqliteCommand Command(string text, params (string Name, object Value)[] parameters)
    {
        SqliteCommand command = _database.CreateCommand();
        command.CommandText = text;
        foreach ((string name, object value) in parameters)
            command.Parameters.AddWithValue(name, value);
        return command;
    }
}
