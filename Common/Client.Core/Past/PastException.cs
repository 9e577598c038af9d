using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Why a question about the past has no answer.</summary>
public enum PastError
{
    /// <summary>No replica and no Logger keeps that part of the log.</summary>
    NotKept,

    /// <summary>The log does not say whether a conditional write took place.</summary>
    OutcomeUnknown,

    /// <summary>A server that may have the answer does not give it at present.</summary>
    Unavailable,

    /// <summary>The moment has not come yet, or is an index although the store is sharded.</summary>
    InvalidMoment,

    /// <summary>The clocks were set around that time, so the log does not say which writes came before it.</summary>
    UncertainTime,
}

/// <summary>An answer about the past would not be whole. It never means that a key did not exist.</summary>
public sealed class PastException : ChorusClientException
{
    internal PastException(PastError error, string why, string cure)
        : base($"{why}. {cure}") => (Error, Why, Cure) = (error, why, cure);

    /// <summary>The kind of the failure.</summary>
    public PastError Error { get; }

    /// <summary>With <see cref="PastError.NotKept"/>: the first moment that has an answer, if that is known.</summary>
    public Moment? KeptFrom { get; internal init; }

    /// <summary>With <see cref="PastError.NotKept"/>: whether the log's time was wrong where it now begins.</summary>
    internal bool BeginsWithWrongTime { get; init; }

    internal string Why { get; }

    internal string Cure { get; }

    /// <summary>The name of the failure in the shell and over HTTP.</summary>
    internal string Code => Error switch
    {
        PastError.NotKept => "not_kept",
        PastError.OutcomeUnknown => "outcome_not_logged",
        PastError.Unavailable => "unavailable",
        PastError.UncertainTime => "time_uncertain",
        _ => "bad_request",
    };

    /// <summary>The refusal of an index that a log has not reached.</summary>
    internal static PastException IndexAhead(ulong index, ulong end) => new(
        PastError.InvalidMoment, $"index {index} has not come yet; the log ends at {end}",
        Moment.UnixTimeHint(index) ?? $"Name an index up to {end}");

    /// <summary>The failure for a page with <see cref="PastPage.Types.State.Uncertain"/>.</summary>
    /// <param name="time">The time that was asked for.</param>
    /// <param name="page">The page.</param>
    /// <param name="takesIndex">Whether the question may name an index instead.</param>
    /// <param name="place">Says which log it is, if there are several.</param>
    internal static PastException Uncertain(Moment time, PastPage page, bool takesIndex, string place = "") => new(
        PastError.UncertainTime,
        $"the clocks were set around {time}, which lies between the indexes {page.AfterIndex} and {page.LastIndex}"
            + place,
        $"Name {(takesIndex ? "one of those indexes, or " : "")}a time up to "
            + $"{TimeText.Of(page.CertainUntilMicros)} or from {TimeText.Of(page.CertainFromMicros)} on");
}
