using Chorus.Common.Log;

namespace Chorus.Tests.Log;

public sealed class WindowsErrorTests
{
    [Theory]
    [InlineData(112, true, false, false)] // ERROR_DISK_FULL
    [InlineData(39, true, false, false)] // ERROR_HANDLE_DISK_FULL
    [InlineData(1295, true, false, false)] // ERROR_DISK_QUOTA_EXCEEDED
    [InlineData(4, false, true, false)] // ERROR_TOO_MANY_OPEN_FILES
    [InlineData(19, false, false, true)] // ERROR_WRITE_PROTECT
    [InlineData(23, false, false, false)] // ERROR_CRC, with the number of ENFILE
    [InlineData(28, false, false, false)] // ERROR_OUT_OF_PAPER, with the number of ENOSPC
    public void Errors_of_Windows_are_classified_by_their_own_numbers(
        int number, bool isFull, bool isOutOfDescriptors, bool isReadOnly)
    {
        var error = new IOException("failed", unchecked((int)0x80070000) | number);

        Assert.Equal(isFull, PosixStorage.Translate(error) is DiskFullException);
        Assert.Equal(isOutOfDescriptors, PosixStorage.IsOutOfDescriptors(error));
        Assert.Equal(isReadOnly, PosixStorage.IsReadOnly(error));
    }
}
