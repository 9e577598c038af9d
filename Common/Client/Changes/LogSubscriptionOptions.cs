using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Raft;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Hosting;

/// <summary>Takes one committed record. Called by the subscription's thread, for each index once, in order.</summary>
/// <param name="header">Index, term, time, chain, kind.</param>
/// <param name="payload">Valid during the call.</param>
/// <param name="cursor">Stands behind this record: to be stored with what is made of it.</param>
public delegate void RecordHandler(in RecordHeader header, ReadOnlySpan<byte> payload, in FeedCursor cursor);

/// <summary>What to follow, and from where on.</summary>
public sealed record LogSubscriptionOptions
{
    /// <summary>
    /// Members to begin with, see <see cref="FollowSource.At"/>; at least one. Those that the log names are followed,
    /// too.
    /// </summary>
    public required IReadOnlyList<FollowSource> Sources { get; init; }

    /// <summary>
    /// Where the last one ended, as stored with the data; null: at <see cref="FromEnd"/> or at the beginning, of
    /// whichever cluster answers first.
    /// </summary>
    public FeedCursor? Cursor { get; init; }

    /// <summary>Without a cursor: whether to begin behind what is committed now, rather than at index 1.</summary>
    public bool FromEnd { get; init; }

    /// <summary>First index that is wanted; what lies before it is passed over. Default 0: everything.</summary>
    public LogIndex From { get; init; }

    /// <summary>
    /// Asked in each round whether the handler wants more now; history is fetched later then, and live records are held
    /// back as far as they fit. Null: always.
    /// </summary>
    public Func<bool>? HasRoom { get; init; }

    /// <summary>
    /// Called when no source keeps the next records any more: true continues after the gap. Null: wait. It is not
    /// called while a logger that may keep them does not answer.
    /// </summary>
    public Func<FollowerGap, bool>? AcceptsGap { get; init; }

    /// <summary>
    /// With changes of keys: called instead of the handler for a compare-and-set or an increment whose outcome can no
    /// longer be known; read the key to see. Logs of versions that did not record outcomes have such commands.
    /// Null: the subscription ends with an <see cref="UnknownOutcomeException"/>.
    /// </summary>
    public Action<KeyChange>? UnknownOutcome { get; init; }

    /// <summary>
    /// The CURVE keys with which it connects; null: those chosen for the process, or none. Default null.
    /// </summary>
    public Keyring? Keys { get; init; }

    /// <summary>
    /// Called on the subscription's thread, once for each outage, when it has been unable to deliver for <see
    /// cref="UnavailableAfter"/>. The subscription keeps trying; throw to end it. The outage is logged in any case.
    /// </summary>
    public Action<ChangesUnavailableException>? Unavailable { get; init; }

    /// <summary>How long an outage lasts before <see cref="Unavailable"/> is called. Default 20 s.</summary>
    public TimeSpan UnavailableAfter { get; init; } = ChangesUnavailableException.DefaultAfter;

    /// <summary>Called after each round with the index up to which all was delivered, and the outage if any.</summary>
    internal Action<LogIndex, ChangesUnavailableException?>? RoundEnded { get; init; }

    /// <summary>Changes the limits of the follower.</summary>
    internal Func<LogFollowerOptions, LogFollowerOptions>? Limits { get; init; }

    /// <summary>Name in lines about it. Default <c>subscription</c>.</summary>
    public string Name { get; init; } = "subscription";

    /// <summary>Where lines go; nowhere by default.</summary>
    public ILoggerFactory Loggers { get; init; } = NullLoggerFactory.Instance;

    /// <summary>Stops at settings that cannot work.</summary>
    /// <exception cref="ArgumentException">There is no source, or the time is not positive.</exception>
    public void Validate()
    {
        if (Sources.Count == 0)
            throw new ArgumentException("a subscription needs at least one source to begin with");
        if (UnavailableAfter <= TimeSpan.Zero)
            throw new ArgumentException($"{nameof(UnavailableAfter)} must be positive");
    }
}
