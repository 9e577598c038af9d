namespace Chorus.Common.Hosting;

/// <summary>
/// An expected failure with a readable message: one sentence for the cause and one for the fix. A command prints it
/// without a stack trace and exits with its code.
/// </summary>
public sealed class ChorusException : Exception
{
    /// <summary>Creates the exception.</summary>
    /// <param name="exitCode">One of <see cref="ExitCodes"/>.</param>
    /// <param name="code">Short name for programs, such as <c>address_in_use</c>.</param>
    /// <param name="message">The cause.</param>
    /// <param name="cure">What to do about it; empty when the cause says it.</param>
    /// <param name="inner">The underlying exception.</param>
    public ChorusException(int exitCode, string code, string message, string cure = "", Exception? inner = null)
        : base(message, inner)
    {
        ExitCode = exitCode;
        Code = code;
        Cure = cure;
    }

    /// <summary>One of <see cref="ExitCodes"/>.</summary>
    public int ExitCode { get; }

    /// <summary>Short name for programs, such as <c>address_in_use</c>.</summary>
    public string Code { get; }

    /// <summary>How to fix the failure; may be empty.</summary>
    public string Cure { get; }

    /// <summary>The usual exception text, with the fix after the cause.</summary>
    public override string ToString() =>
        Cure.Length == 0
            ? base.ToString()
            : base.ToString().Replace(Message, $"{Message}. {Cure}", StringComparison.Ordinal);

    /// <summary>A wrong flag or setting: exit code 2.</summary>
    public static ChorusException Usage(string message, string cure = "") =>
        new(ExitCodes.Usage, "usage", message, cure);

    /// <summary>A failure of this process: exit code 1.</summary>
    public static ChorusException Failed(string code, string message, string cure = "", Exception? inner = null) =>
        new(ExitCodes.Failed, code, message, cure, inner);
}
