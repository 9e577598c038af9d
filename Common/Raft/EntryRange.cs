namespace Chorus.Raft;

/// <summary>
/// Entries <c>[From, Until)</c> as the core sees them: their terms, and the configurations among them by
/// value. Payloads stay outside.
/// </summary>
/// <param name="From">First index.</param>
/// <param name="Until">Index behind the last entry; equal to <paramref name="From"/> when there is none.</param>
/// <param name="Terms">
/// Runs that cover the range: the first begins at From, indexes and terms rise strictly.
/// </param>
/// <param name="Configurations">The configuration entries inside the range, by rising index.</param>
internal sealed record EntryRange(
    LogIndex From,
    LogIndex Until,
    IReadOnlyList<TermRun> Terms,
    IReadOnlyList<ConfigurationEntry> Configurations)
{
    /// <summary>A range without entries, standing before <paramref name="from"/>.</summary>
    public static EntryRange EmptyAt(LogIndex from) => new(from, from, [], []);

    /// <summary>Number of entries.</summary>
    public ulong Count => Until - From;
}

/// <summary>A stretch of the log in one term: from <paramref name="First"/> up to the next run.</summary>
/// <param name="First">Index of the first entry of the run.</param>
/// <param name="Term">Term of every entry in it.</param>
internal readonly record struct TermRun(LogIndex First, Term Term);
