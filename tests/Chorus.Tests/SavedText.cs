using System.Text;

namespace Chorus.Tests;

/// <summary>A text as editors and shells save it.</summary>
public static class SavedText
{
    public static TheoryData<string> Forms =>
        ["utf-8 crlf", "utf-8 mark crlf", "utf-16 mark crlf", "utf-16BE mark", "utf-32 mark"];

    /// <summary>UTF-16 without a byte order mark.</summary>
    public static TheoryData<string> UnmarkedForms => ["utf-16", "utf-16BE"];

    public static byte[] As(string form, string text)
    {
        string[] words = form.Split(' ');
        return Encoding.GetEncoding(words[0]).GetBytes(
            (words.Contains("mark") ? "\uFEFF" : "") + (words.Contains("crlf") ? text.Replace("\n", "\r\n") : text));
    }
}
