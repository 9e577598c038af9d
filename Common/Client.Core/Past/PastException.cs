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
}

/// <summary>An answer about the past would not be whole. It never means that a key did not exist.</summary>
public sealed class PastException : ChorusClientException
{
    internal PastException(PastError error, string why, string cure)
        : base($"{why}. {cure}") => (Error, Why, Cure) = (error, why, cure);

    /// <summary>The kind of the failure.</summary>
    public PastError Error { get; }

    /// <summary>With <see cref="PastError.NotKept"/>: where the record begins, if that is known.</summary>
    public Moment? KeptFrom { get; internal init; }

    internal string Why { get; }

    internal string Cure { get; }

    /// <summary>The name of the failure in the shell and over HTTP.</summary>
    internal string Code => Error switch
    {
        PastError.NotKept => "not_kept",
        PastError.OutcomeUnknown => "outcome_not_logged",
        PastError.Unavailable => "unavailable",
        _ => "bad_request",
    };
}
