using System.Buffers;

namespace Chorus.Common.Messaging;

/// <summary>Writes a path, or other text of a user, into a command that is printed to be pasted.</summary>
internal static class ShellWord
{
    private static readonly SearchValues<char> Plain = SearchValues.Create(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789/._-:@+="
            + (OperatingSystem.IsWindows() ? @"\" : ""));

    /// <summary>The text as one word, in quotes only if it needs them.</summary>
    public static string Of(string text)
    {
        if (text.Length > 0 && !text.AsSpan().ContainsAnyExcept(Plain))
            return text;
        // cmd.exe knows no single quotes, and a path on Windows has no double ones.
        return OperatingSystem.IsWindows() ? $"\"{text}\"" : Quoted(text);
    }

    /// <summary>The text in the quotes of a POSIX shell, within which nothing is expanded.</summary>
    public static string Quoted(string text) => $"'{text.Replace("'", @"'\''", StringComparison.Ordinal)}'";
}
