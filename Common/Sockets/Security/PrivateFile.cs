using System.Security.AccessControl;
using System.Security.Principal;

namespace Chorus.Common.Messaging;

/// <summary>Files that only their owner may read.</summary>
internal static class PrivateFile
{
    private const int BufferBytes = 4096;

    /// <summary>Creates a new file: with mode 0600, or on Windows with an access list of the current user.</summary>
    internal static FileStream Create(string path)
    {
        if (!OperatingSystem.IsWindows())
        {
            return new FileStream(path, new FileStreamOptions
            {
                Mode = FileMode.CreateNew,
                Access = FileAccess.Write,
                UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
            });
        }

        using var user = WindowsIdentity.GetCurrent();
        var security = new FileSecurity();
        security.SetAccessRuleProtection(isProtected: true, preserveInheritance: false);
        security.AddAccessRule(
            new FileSystemAccessRule(user.User!, FileSystemRights.FullControl, AccessControlType.Allow));
        return new FileInfo(path).Create(
            FileMode.CreateNew, FileSystemRights.Write, FileShare.Read, BufferBytes, FileOptions.None, security);
    }
}
